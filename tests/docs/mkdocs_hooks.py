"""MkDocs hooks. Fences such as `sh on hosts` carry words for these tests, which Python-Markdown cannot parse."""

import re


def on_page_markdown(markdown: str, **_: object) -> str:
    return re.sub(r"(?m)^(```\w+) .*$", r"\1", markdown)
