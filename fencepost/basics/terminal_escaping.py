"""Escapes untrusted text before it is printed to a terminal.

Node names, fault names, keys and errors can come from someone else's history. Control characters in them could hide a
violation or overwrite it with `VALID`.
"""

from __future__ import annotations

import re
import shlex

#: Characters that a terminal interprets, except newline: C0, DEL, C1 and bidirectional controls. Also lone surrogates,
#: which cannot be encoded.
_CONTROL = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def quoted(word: str) -> str:
    """Quote a word for a shell, escaping control characters with $'...'."""
    if _CONTROL.search(word) is None:
        return shlex.quote(word)
    escaped = word.replace("\\", "\\\\").replace("'", "\\'")
    return f"$'{_CONTROL.sub(_in_shell, escaped)}'"


def _in_shell(found: re.Match[str]) -> str:
    code = ord(found[0])
    # A surrogate stands for an undecodable byte of a file name.
    return f"\\x{code:02x}" if code < 0x80 else f"\\x{code - 0xDC00:02x}" if code >= 0xD800 else f"\\u{code:04x}"


def escape_controls(text: str) -> str:
    """Replace control characters with Python escapes, such as \\x1b."""
    return _CONTROL.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


def indented(text: str) -> str:
    """Escape one entry of a listing, and indent its further lines so that none passes for an entry of its own.

    GitHub Actions also obeys an indented line that starts with `::`, so that is escaped.
    """
    return re.sub(r"\n( *)::", r"\n\1\\x3a:", re.sub(r"\n(?=.)", "\n    ", escape_controls(text)))
