"""The text of a YAML file, however it was saved. Each line keeps its number."""

from __future__ import annotations

import re

import yaml

from checker.formats import code_pages
from checker.formats.files import encoding_of

#: Marks of the order of bytes, and spaces that YAML takes for letters.
_UNSEEN = {0xFEFF: None, 0x200B: None, **dict.fromkeys((0xA0, 0x2007, 0x202F), " ")}

#: Around what was copied from a page or a chat.
_FENCES = re.compile(r"\A\s*```\w*[ \t]*$|^```\s*\Z", re.MULTILINE)

#: How wide editors show a tab.
_TAB_WIDTHS = (2, 4, 8)

_UNREAD = "\N{REPLACEMENT CHARACTER}"


def text_of(content: bytes, name: str) -> str:
    """Of the file `name`. Raises UnicodeDecodeError."""
    try:
        return _tidy(content.decode(encoding_of(content[:8]) or "utf-8"))
    except UnicodeDecodeError:
        if encoding_of(content[:8]) is not None:
            raise
        text = _tidy(content.decode(errors="replace"))
        if (meaning := _meaning(text)) is not None and _UNREAD not in meaning:  # in comments only
            return text
        if (guessed := code_pages.decoded(content, name)) is None:
            raise
        return _tidy(guessed)


def _tidy(text: str) -> str:
    text = re.sub(r"\r\n?", "\n", text.translate(_UNSEEN).rstrip("\x1a\0"))  # DOS ends files with a mark
    text = _FENCES.sub("#", text)
    return _without_tabs(text) if "\t" in text and _meaning(text) is None else text


def _without_tabs(text: str) -> str:
    """YAML wants spaces. Nobody knows how wide a tab was, so all widths that make sense have to say the same."""
    # Those that only align: at the end of a line, before a comment, and behind a dash or the name of a field.
    text = re.sub(r"(?m)(?<![ \t])[ \t]+$", "", text)
    text = re.sub(r"(?<=\S) *\t[ \t]*#", " #", text)
    text = re.sub(r"(?m)^([ \t]*(?:-[ \t]+)?\w[\w -]*:) *\t[ \t]*", r"\1 ", text)
    if re.search(r"(?m)^ +[^\s#]", text) is None and _meaning(steps := _expanded(text, 2)) is not None:
        return steps  # tabs alone indent
    tried = (_expanded(text, width) for width in _TAB_WIDTHS)
    readings = {meaning: one for one in tried if (meaning := _meaning(one, wrapped=False)) is not None}
    return readings.popitem()[1] if len(readings) == 1 else text


def _expanded(text: str, width: int) -> str:
    return re.sub(r"(?m)^[ \t]*(?:-\t+)?", lambda start: start[0].expandtabs(width), text)


def _meaning(text: str, *, wrapped: bool = True) -> str | None:
    """The same for texts that say the same; None for what is no YAML. Without `wrapped` also where an item of a list
    is indented so far that YAML takes it for more words of the one before."""
    try:
        events = list(yaml.parse(text, Loader=yaml.SafeLoader))
    except yaml.YAMLError:
        return None
    if not wrapped:
        plain = (one for one in events if isinstance(one, yaml.ScalarEvent) and one.style is None)
        written = (text[one.start_mark.index : one.end_mark.index] for one in plain if one.start_mark and one.end_mark)
        if any(re.search(r"\n *- ", words) for words in written):
            return None
    return repr(events)
