"""Finds pages, sections and words in the shipped manual."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

DOCS = Path(__file__).parents[1] / "docs"
#: These pages exist to explain the words of the output.
_DICTIONARIES = ("messages", "glossary", "checks")


class Section(NamedTuple):
    """`text` includes the subsections, and `own_text` does not."""

    anchor: str
    text: str
    own_text: str


def pages() -> dict[str, Path]:
    return {file.stem: file for file in sorted(DOCS.rglob("*.md"))}


def read(file: Path) -> str:
    """Return a page without its comments, which are for its editors."""
    return re.sub(r"(?m)^<!--.*-->\n+", "", file.read_text(encoding="utf-8"))


def linked(link: str) -> str | None:
    """Return the page or the section that a name or any link refers to; None if there is no such page."""
    path, _, anchor = link.partition("#")
    if (file := pages().get(Path(path).name.removesuffix(".md"))) is None:
        return None
    text = read(file)
    # Stored reports may name a section that has moved.
    return next((section.text for section in _sections(text) if section.anchor == anchor), text)


def search(words: str) -> dict[str, str]:
    """Return the text of each section that has the words, by its link, with the likeliest explanation first."""
    phrase = r"\s+".join(map(re.escape, words.lower().split())) + r"s?(?![\w-])"
    found = []
    for name, file in pages().items():
        for anchor, _, text in _sections(read(file)):
            if mentions := len(re.findall(rf"(?<!\w){phrase}", text.lower())):
                # The list of cases groups them under headings such as "Leases", which it does not explain.
                is_heading = name != "cases" and bool(re.match(rf"#+ `?{phrase}`?\n", text.lower()))
                is_defined = bool(re.search(rf"(?m)(^\| `?|^- `|\*|^#.* ){phrase}", text.lower()))
                is_headword = bool(re.search(rf"(?m)^- \*\*{phrase}\*\*", text.lower()))
                fit = is_heading, is_headword, is_defined, name in _DICTIONARIES, mentions
                rank = file.parent.name != "internals", fit
                found.append((rank, f"{name}#{anchor}", text))
    return {link: text for _, link, text in sorted(found, reverse=True)}


def _sections(text: str) -> Iterator[Section]:
    # Code blocks are matched too, so that a comment in one is not taken for a heading.
    headings = [one for one in re.finditer(r"(?ms)^```.*?^```$|^(#+) ([^\n]*)", text) if one[1]]
    for place, heading in enumerate(headings):
        later = headings[place + 1 :]
        end = next((one.start() for one in later if len(one[1]) <= len(heading[1])), None)
        own_end = later[0].start() if later else None
        anchor = re.sub(r"[^\w -]", "", heading[2]).lower().replace(" ", "-")
        yield Section(anchor, text[heading.start() : end], text[heading.start() : own_end])
