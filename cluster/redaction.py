"""Keeps a run's secrets out of messages and stored files.

Secrets are registered for the whole process, because they can surface anywhere: in a server's log, in a library's
exception, in Compose's error output.
"""

from __future__ import annotations

import json
import re
from urllib.parse import quote

MASK = "***"
#: A secret may occur in a file by chance if it is very short, or if it is a plain word.
UNIQUE_LENGTH_MIN, WORD_LENGTH_MAX = 7, 12

_SECRET_NAME = re.compile(r"(PASSWORD|PASSWD|PASS|SECRET|(?<!CLUSTER_)TOKEN|SECRET_KEY|ACCESS_KEY)$", re.IGNORECASE)
_SWITCHES = ("", "yes", "no", "true", "false", "0", "1", "none", "simple")

#: Longest first, so that a secret that contains another is masked whole. Replaced, never mutated: threads read it.
_spellings: tuple[str, ...] = ()


def is_secret(name: str, value: str) -> bool:
    """Return whether an environment variable looks like a credential, and not like ALLOW_EMPTY_PASSWORD=yes."""
    return _SECRET_NAME.search(name) is not None and value.lower() not in _SWITCHES


def register(secret: str) -> None:
    """Mask `secret` from now on, also where it is escaped for a URL, JSON or Python."""
    global _spellings
    if secret:
        forms = {secret, quote(secret, safe=""), json.dumps(secret)[1:-1], repr(secret)[1:-1]}
        _spellings = tuple(sorted({*_spellings, *forms, repr(secret.encode())[2:-1]}, key=len, reverse=True))


def redact(text: str) -> str:
    """Return the text with every registered secret masked."""
    for spelling in _spellings:
        text = text.replace(spelling, MASK)
    return text


def redact_bytes(data: bytes) -> bytes:
    return redact(data.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def discloses(data: bytes) -> bool:
    """Return whether a file's content gives away a registered secret.

    A password such as "redis" is also an ordinary word. It counts only on a line of its own, in a URL, or after a name
    like `password`.
    """
    for spelling in _spellings:
        secret = re.escape(spelling.encode(errors="surrogateescape"))
        if len(spelling) < WORD_LENGTH_MAX and (spelling.isalpha() or len(spelling) < UNIQUE_LENGTH_MIN):
            secret = rb"^\W{0,3}%b\s*$|:%b@|(?i:pass|pwd|secret|auth)\w*[\"']?[ =:]+[\"']?%b\b" % ((secret,) * 3)
        if re.search(secret, data, re.MULTILINE):
            return True
    return False


def active() -> bool:
    """Return whether any secret is registered."""
    return bool(_spellings)


class StreamRedactor:
    """Masks secrets in a stream, where one may span several chunks."""

    def __init__(self) -> None:
        self._pending = b""

    def feed(self, chunk: bytes) -> bytes:
        """Return the masked data that is safe to store. A possible start of a secret waits for the next chunk."""
        data = self._pending + chunk
        secrets = [spelling.encode(errors="surrogateescape") for spelling in _spellings]
        starts = {len(data) - size for one in secrets for size in range(1, len(one)) if data.endswith(one[:size])}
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
