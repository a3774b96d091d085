"""Text in one of Windows' code pages, which no file names.

Nearly any bytes are letters in each of them, but seldom words in more than one: Russian that is read as Western has
nothing but accents, German that is read as Russian mixes scripts within a word. A text is read where just one code page
makes words of it. That can still be the neighbour of the right one (Western for Polish), so whoever reads is told.
"""

from __future__ import annotations

import re
import warnings

_PUNCTUATION = r"\xa0\xa3\xa7\xa9\xab\xae\xb0\xb5\xbb\u2013\u2014\u2018-\u201e\u2022\u2026\u20ac\u2116"
_WIDE = r"\u3000-\u301f\uff01-\uff5e"
_HAN, _KANA, _CYRILLIC = r"\u4e00-\u9fff", r"\u3040-\u30ff", r"\u0401-\u045f\u0490\u0491"

#: Of each: the letters that it is for, and what words in them don't have.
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


def decoded(data: bytes, name: str) -> str | None:
    """What the file `name` says, which is not UTF-8, with a warning about how it was read; None if nobody can tell."""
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
    warnings.warn(f"{name}: read as {page}; if {word!r} is wrong, save it as UTF-8", UnicodeWarning, stacklevel=1)
    return data.decode(page)


def _read(data: bytes, encoding: str) -> str | None:
    try:
        return data.decode(encoding)
    except UnicodeDecodeError:
        return None
