"""Detects the Windows code page of a text.

Almost any bytes decode in every code page, but they rarely form words in more than one: Russian read as Western is all
accents, and German read as Russian mixes scripts. A text is decoded only if exactly one code page gives words. That
may still be a related one (Western for Polish), so the user is warned.
"""

from __future__ import annotations

import re
import warnings

_PUNCTUATION = r"\xa0\xa3\xa7\xa9\xab\xae\xb0\xb5\xbb\u2013\u2014\u2018-\u201e\u2022\u2026\u20ac\u2116"
_WIDE = r"\u3000-\u301f\uff01-\uff5e"
_HAN, _KANA, _CYRILLIC = r"\u4e00-\u9fff", r"\u3040-\u30ff", r"\u0401-\u045f\u0490\u0491"

#: For each code page: its letters, and sequences that its words do not contain.
_WORDS = {
    "Windows-1252": (r"\xa1\xbf-\xff\u0152\u0153", r"[\xa1\xbf-\xff]{3}|(?<![A-Za-z])[^\0-\x7f]{2}(?![A-Za-z])"),
    "Windows-1251": (
        _CYRILLIC,
        rf"[A-Za-z][{_CYRILLIC}]|[{_CYRILLIC}][A-Za-z]|[\u0430-\u045f][\u0401-\u042f]|[\u0401-\u042f]{{2}}[\u0430-\u045f]",
    ),
    "Shift_JIS": (_HAN + _KANA + _WIDE, rf"\A[^{_KANA}]*\Z"),
    "GB2312": (_HAN + _WIDE, rf"[{_HAN}] [{_HAN}]|[a-z][{_HAN}][a-z]"),
    "EUC-KR": (r"\uac00-\ud7a3" + _WIDE, r"[a-z][\uac00-\ud7a3][a-z]"),
}


def decode(data: bytes, name: str) -> str | None:
    """Decode a file that is not UTF-8, with a warning. Return None if the code page is ambiguous."""
    lines = [line for line in data.splitlines() if not line.isascii()]
    if any(_read(line, "utf-8") is not None for line in lines):  # damaged, or put together from two files
        return None
    readings: dict[str, str] = {}
    for page, (letters, never) in _WORDS.items():
        text = _read(b"\n".join(lines), page)
        if text is not None and not re.search(rf"[^\0-\x7f{_PUNCTUATION}{letters}]|{never}", text):
            readings.setdefault(text, page)
    if len(readings) != 1:
        return None
    ((text, page),) = readings.items()
    word = next(re.finditer(r"\w{0,20}[^\0-\x7f]\w{0,20}", text))[0]
    warnings.warn(
        f"{name}: decoded as {page}; if {word!r} looks wrong, save the file as UTF-8", UnicodeWarning, stacklevel=1
    )
    return data.decode(page)


def _read(data: bytes, encoding: str) -> str | None:
    try:
        return data.decode(encoding)
    except UnicodeDecodeError:
        return None
