"""The page of messages quotes only text that the source has."""

from __future__ import annotations

import re

from tests.docs.markdown import DOCS, ROOT


def test_every_quoted_message_is_in_the_source() -> None:
    files = (file for package in ("checker", "fencepost") for file in (ROOT / package).rglob("*.py"))
    source = "".join(file.read_text(encoding="utf-8") for file in files)
    cells = re.findall(r"(?m)^\| (`.*?`) \|", (DOCS / "reference/messages.md").read_text(encoding="utf-8"))
    messages = re.findall("`([^`]+)`", " ".join(cells))
    assert messages
    assert not [part for message in messages for part in message.split("...") if part.strip() not in source]
