"""The fallback for unknown and encrypted protocols: each read from a socket counts as one message."""

from __future__ import annotations

import re
from collections.abc import Iterator

from cluster.wire.decoder_interface import Message

UNLABELLED = "data"

#: Where a protocol does not separate commands from secrets, only these words may appear in a label.
VOCABULARY = re.compile(
    "acquire|add|api|apis|auth|authenticate|busy|campaign|cas|connect|create|del|delete|deleterange|destroy|election"
    "|end|err|error|exists|extend|get|gets|grant|held|hmsg|hpub|info|keepalive|keys|kv|lease|leases|lock|locks|msg"
    "|namespaces|no|not_found|not_stored|ok|ping|pong|pub|put|range|release|renew|resign|revoke|session|set|status"
    "|configmaps|stored|deleted|sub|timetolive|touch|txn|unlock|unsub|value|version|watch|v[0-9](alpha|beta)?",
    re.IGNORECASE | re.ASCII,
)
#: A command with `noreply`, and its line of data if it stores any.
_UNANSWERED = re.compile(rb"(?:set|add|cas) [^\r\n]* noreply\r\n[^\n]*\n|[^\r\n]* noreply\r\n")


class Opaque:
    def __init__(self) -> None:
        self._count = 0
        self._is_ambiguous = False

    def requests(self, chunk: bytes) -> Iterator[Message]:
        """Yield the chunk as one request, or as two if Memcached's `noreply` marks the end of an unanswered one."""
        offset = 0
        while (unanswered := _UNANSWERED.match(chunk, offset)) and _label(chunk[unanswered.end() :]) != UNLABELLED:
            yield Message(_label(chunk[offset:]), offset, channel=None)
            offset = unanswered.end()
        self._count += 1
        self._is_ambiguous = any(_label(line) != UNLABELLED for line in chunk[offset:].splitlines(keepends=True)[1:])
        yield Message(_label(chunk[offset:]), offset, channel=self._count)

    def replies(self, chunk: bytes) -> Iterator[Message]:
        """Yield the received bytes as a reply to the latest request. Earlier requests may never be answered.

        If that chunk had several commands, the reply may be to any of them, and so it gets no label.
        """
        yield Message(UNLABELLED if self._is_ambiguous else _label(chunk), channel=self._count)


def _label(chunk: bytes) -> str:
    word = re.match(rb"[+-]?(\w{1,16})\s", chunk)
    return word[1].decode() if word and VOCABULARY.fullmatch(word[1].decode()) else UNLABELLED
