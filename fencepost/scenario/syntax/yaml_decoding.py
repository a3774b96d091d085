"""Decodes and normalizes the text of a YAML file, preserving line numbers."""

from __future__ import annotations

import re

import yaml

from checker.formats import code_pages
from checker.formats.input_decoding import encoding_of
from fencepost.scenario.syntax.yaml_parsing import LimitError, compose

#: Byte order marks and Unicode spaces, which YAML would treat as ordinary characters.
_UNSEEN = {0xFEFF: None, 0x200B: None, **dict.fromkeys((0xA0, 0x2007, 0x202F), " ")}

#: Markdown code fences around pasted text.
_FENCES = re.compile(r"\A\s*```\w*[ \t]*$|^```\s*\Z", re.MULTILINE)

#: Common tab widths in editors.
_TAB_WIDTHS = (2, 4, 8)

_UNREAD = "\N{REPLACEMENT CHARACTER}"


def text_of(content: bytes, name: str) -> str:
    """Decode and normalize the content of the file `name`. Raises UnicodeDecodeError."""
    try:
        return _tidy(content.decode(encoding_of(content[:8]) or "utf-8"))
    except UnicodeDecodeError:
        if encoding_of(content[:8]) is not None:
            raise
        text = _tidy(content.decode(errors="replace"))
        if (meaning := _meaning(text)) is not None and _UNREAD not in meaning:  # only comments are undecodable
            return text
        if (guessed := code_pages.decode(content, name)) is None:
            raise
        return _tidy(guessed)


def _tidy(text: str) -> str:
    text = re.sub(r"\r\n?", "\n", text.translate(_UNSEEN).rstrip("\x1a\0"))  # DOS end-of-file marker
    text = _FENCES.sub("#", text)
    return _without_tabs(text) if "\t" in text and _meaning(text) is None else text


def _without_tabs(text: str) -> str:
    """Replace tabs with spaces if every plausible tab width gives the same document."""
    # First the tabs that only align: at the end of a line, before a comment, and after a dash or field name.
    text = re.sub(r"(?m)(?<![ \t])[ \t]+$", "", text)
    text = re.sub(r"(?<=\S) *\t[ \t]*#", " #", text)
    text = re.sub(r"(?m)^([ \t]*(?:-[ \t]+)?\w[\w -]*:) *\t[ \t]*", r"\1 ", text)
    if re.search(r"(?m)^ +[^\s#]", text) is None and _meaning(steps := _expanded(text, 2)) is not None:
        return steps  # indented with tabs only
    tried = (_expanded(text, width) for width in _TAB_WIDTHS)
    readings = {meaning: one for one in tried if (meaning := _meaning(one, wrapped=False)) is not None}
    return readings.popitem()[1] if len(readings) == 1 else text


def _expanded(text: str, width: int) -> str:
    return re.sub(r"(?m)^[ \t]*(?:-\t+)?", lambda start: start[0].expandtabs(width), text)


def _meaning(text: str, *, wrapped: bool = True) -> str | None:
    """Return a string that is equal for equivalent YAML texts, or None for invalid YAML.

    With `wrapped=False`, also return None if an over-indented `- item` line is parsed as more text of the value above
    it.
    """
    try:
        compose(text)  # applies the limits, which `yaml.parse` does not have
        events = list(yaml.parse(text, Loader=yaml.SafeLoader))
    except LimitError:
        return ""  # no repair helps, and the reader reports it
    except yaml.YAMLError:
        return None
    if not wrapped:
        plain = (one for one in events if isinstance(one, yaml.ScalarEvent) and one.style is None)
        written = (text[one.start_mark.index : one.end_mark.index] for one in plain if one.start_mark and one.end_mark)
        if any(re.search(r"\n *- ", block) for block in written):
            return None
    return repr(events)
