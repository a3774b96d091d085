"""Keeps a run's secrets out of messages and stored files.

Secrets are registered for the whole process, because they can surface anywhere: in a server's log, in a library's
exception, in Compose's error output.
"""

from __future__ import annotations

import functools
import html
import json
import logging
import os
import re
from collections.abc import Iterator
from typing import NamedTuple
from urllib.parse import quote, quote_plus

from cluster import secret_forms

MASK = "***"
#: A secret may occur in a file by chance if it is very short, or if it is a plain word.
UNIQUE_LENGTH_MIN, WORD_LENGTH_MAX = 7, 12
SUBSTRING_LENGTH_MIN = 6

_SECRET_NAME = re.compile(r"(PASSWORD|PASSWD|PASS|SECRET|(?<!CLUSTER_)TOKEN|SECRET_KEY|ACCESS_KEY)$", re.IGNORECASE)
_SWITCHES = ("", "yes", "no", "true", "false", "0", "1", "none", "simple")


class _Spelling(NamedTuple):
    text: str
    encoded: bytes
    as_word: bool


#: Longest first, so that a secret that contains another is masked whole. Replaced, never mutated: threads read it.
_spellings: tuple[_Spelling, ...] = ()


def is_secret(name: str, value: str) -> bool:
    """Return whether an environment variable looks like a credential, and not like ALLOW_EMPTY_PASSWORD=yes."""
    return _SECRET_NAME.search(name) is not None and value.lower() not in _SWITCHES


def register(secret: str, *, suspected: bool = False) -> None:
    """Mask `secret` from now on, also where it is escaped for a URL, JSON, XML or Python.

    A short value that is only `suspected` is masked where it is a whole word, so that logs stay readable.
    """
    global _spellings
    if not secret:
        return
    raw, in_json = secret.encode(errors="surrogateescape"), json.dumps(secret, ensure_ascii=False)[1:-1]
    in_go = re.sub("[<>&]", lambda found: f"\\u{ord(found[0]):04x}", in_json)
    forms = {secret, in_json, in_go, json.dumps(secret)[1:-1], repr(secret)[1:-1], repr(raw)[2:-1]}
    forms |= {in_json.replace("/", "\\/"), json.dumps(in_json, ensure_ascii=False)[1:-1]}  # PHP; JSON inside JSON
    forms |= {html.escape(secret), html.escape(secret, quote=False)}
    forms |= {quote(raw, safe=""), quote(raw), quote_plus(raw)}
    as_word = suspected and len(secret) < SUBSTRING_LENGTH_MIN
    added = {_Spelling(form, form.encode(errors="surrogateescape"), as_word) for form in forms}
    if not added.issubset(_spellings):
        _spellings = tuple(sorted(added.union(_spellings), key=lambda one: (-len(one.text), one)))


def register_environment() -> None:
    """Register the secrets in this process's environment, which clients and local servers inherit."""
    for secret in _secrets_in(tuple(os.environ.items())):
        register(secret)


@functools.lru_cache(maxsize=1)
def _secrets_in(variables: tuple[tuple[str, str], ...]) -> tuple[str, ...]:
    return tuple(secret_forms.in_environment(dict(variables)))


def redact(text: str) -> str:
    """Return the text with every registered secret masked."""
    for spelling, _, as_word in _spellings:
        if spelling in text:
            word = rf"(?<![A-Za-z0-9]){re.escape(spelling)}(?![A-Za-z0-9])"
            text = re.sub(word, MASK, text) if as_word else text.replace(spelling, MASK)
    return text


def redact_bytes(data: bytes) -> bytes:
    return redact(data.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def discloses(data: bytes) -> bool:
    """Return whether a file's content gives away a registered secret.

    A password such as "redis" is also an ordinary word. It counts only on a line of its own, in a URL, or after a name
    like `password`.
    """
    for spelling, encoded, _ in _spellings:
        if encoded not in data:
            continue
        secret = re.escape(encoded)
        if len(spelling) < WORD_LENGTH_MAX and (spelling.isalpha() or len(spelling) < UNIQUE_LENGTH_MIN):
            secret = rb"^\W{0,3}%b\s*$|:%b@|(?i:pass|pwd|secret|auth)\w*[\"']?[ =:]+[\"']?%b\b" % ((secret,) * 3)
        if re.search(secret, data, re.MULTILINE):
            return True
    return False


def active() -> bool:
    """Return whether any secret is registered."""
    return bool(_spellings)


class MaskingFormatter(logging.Formatter):
    """Masks secrets in log records, tracebacks included."""

    def format(self, record: logging.LogRecord) -> str:
        return redact(super().format(record))


class StreamRedactor:
    """Masks secrets in a stream, where one may span several chunks."""

    def __init__(self) -> None:
        self._pending = b""

    def feed(self, chunk: bytes) -> bytes:
        """Return the masked data that is safe to store. A possible start of a secret waits for the next chunk."""
        data = self._pending + chunk
        secrets = [spelling.encoded for spelling in _spellings]
        starts = {start for one in secrets for start in _unfinished(one, data)}
        # Never cut through a complete secret whose end resembles the start of one.
        for match in re.finditer(b"|".join(map(re.escape, secrets)), data) if starts else ():
            starts.difference_update(range(match.start() + 1, match.end()))
        end = min(starts, default=len(data))
        self._pending = data[end:]
        return redact_bytes(data[:end])

    def finish(self) -> bytes:
        """End the stream, and return the bytes that were still buffered, with secrets masked."""
        rest, self._pending = self._pending, b""
        return redact_bytes(rest)


def _unfinished(secret: bytes, data: bytes) -> Iterator[int]:
    """Yield each offset from which the rest of `data` is the start of `secret`, but not all of it."""
    start = max(len(data) - len(secret), -1)
    while (start := data.find(secret[:1], start + 1)) >= 0:
        if secret.startswith(data[start:]):
            yield start
