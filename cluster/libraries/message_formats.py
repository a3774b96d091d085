"""The two wire formats between the harness and a client's process. Neither does any I/O.

Both carry the same messages. A call has `id`, `call` and arguments. Its answer has the same `id` and one of `ok`,
`fail`, `unknown` and `raised`. The answer with id 0 says that the process has started, and `{"lost": GRANT}` may come
at any time.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Collection, Iterator
from typing import Protocol

import msgspec

from checker.events import escape_surrogates
from checker.operations import UNLIMITED
from cluster.errors import PlaceError
from cluster.libraries.runtime.call_dispatch import PROCESS_GONE, UNABLE, Message
from cluster.redaction import redact

MARK = b"@fencepost "
ERROR_CHARACTERS_KEPT = 500
ANSWER_BYTES_MAX = 1024 * 1024
#: Other output is not buffered, so this limit only serves to name the cause of a missing answer.
LINE_BYTES_MAX = 16 * ANSWER_BYTES_MAX

_ANSWERS = "yes, yes TOKEN, no, error TEXT or lost ID"
_INTEGER = re.compile(r"-?[0-9]{1,19}")


class ProtocolError(PlaceError):
    """A program broke the line protocol. That is a mistake in the client, and says nothing about the lock."""


class ClientProtocol(Protocol):
    #: Whether it runs over standard input and output rather than over a socket of its own.
    uses_stdio: bool

    def encode(self, call: Message) -> bytes | Message:
        """Return the bytes that send a call to the process, or the call's answer if nothing needs to be sent."""

    def decode(self, data: bytes, log: Callable[[bytes], object]) -> Iterator[Message]:
        """Yield the messages that `data` completes, and pass all other output to `log`."""


class JsonProtocol:
    """The JSON protocol that the driver of Python adapters speaks."""

    uses_stdio = False

    def __init__(self) -> None:
        self._buffer = b""

    def encode(self, call: Message) -> bytes:
        # msgspec is several times faster, but refuses a surrogate, and writes an infinite time as null.
        with contextlib.suppress(TypeError, ValueError):
            if b"null" not in (line := msgspec.json.encode(call)):
                return line + b"\n"
        return json.dumps(call).encode() + b"\n"

    def decode(self, data: bytes, log: Callable[[bytes], object]) -> Iterator[Message]:
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        if len(self._buffer) > ANSWER_BYTES_MAX:
            raise ValueError("an answer exceeds the maximum line length")
        return map(self._parse, lines)

    def _parse(self, line: bytes) -> Message:
        try:
            message = _masked(msgspec.json.decode(line))
        except msgspec.DecodeError:  # as for a surrogate
            message = escape_surrogates(_masked(json.loads(line.decode())))
        return message


class LineProtocol:
    """The line-based protocol for clients in other languages (`fencepost docs protocol`).

    Only one call is open at a time. `calls` names the calls that the client program supports.
    """

    uses_stdio = True

    def __init__(self, calls: Collection[str], *, releases_once: bool = False) -> None:
        self._releases_once = releases_once
        self._calls = calls
        self._open: Message | None = {"id": 0, "call": "start"}
        self._buffer = b""
        self._line_bytes = 0
        self._granted: set[int] = set()
        self._held: set[int] = set()
        self._lost: set[int] = set()

    def encode(self, call: Message) -> bytes | Message:
        name, grant = call["call"], call.get("lock")
        if name == "open":
            return {"ok": {}}
        from_notices = name == "held" and "held" not in self._calls and "lost" in self._calls
        if (name not in self._calls and not from_notices) or self._open is not None:
            return {"fail": UNABLE}
        words = [name, grant]
        if name.startswith("acquire"):
            words += [round(call["lease_s"] * 1000), max(round(call["wait_s"] * 1000), UNLIMITED), call["key"]]
        elif grant not in (self._granted if name == "release" else self._held):
            return {"fail": PROCESS_GONE}
        elif from_notices:
            return {"ok": {"held": grant not in self._lost}}
        elif name == "release" and self._releases_once:
            if grant not in self._held:
                return {"fail": UNABLE}
            self._held.remove(grant)
        self._open = call
        return " ".join(map(str, words)).encode() + b"\n"

    def decode(self, data: bytes, log: Callable[[bytes], object]) -> Iterator[Message]:
        self._line_bytes = 0 if b"\n" in data else self._line_bytes + len(data)
        rest = self._buffer + data
        while True:
            output, mark, rest = rest.partition(MARK)
            if not mark:
                partial = next((MARK[:n] for n in range(len(MARK), 0, -1) if output.endswith(MARK[:n])), b"")
                log(output.removesuffix(partial))
                self._buffer = partial
                break
            log(output)
            answer, newline, rest = rest.partition(b"\n")
            if not newline:
                self._buffer = mark + answer
                break
            yield self._parse(answer.decode(errors="replace").strip())
        if len(self._buffer) > ANSWER_BYTES_MAX or self._line_bytes > LINE_BYTES_MAX:
            raise ProtocolError("printed an endless line (over 1 MB); end each answer with a newline")

    def _parse(self, answer: str) -> Message:
        word, _, rest = answer.partition(" ")
        rest, shown = rest.strip(), repr(redact(answer)[:80])
        if word == "lost" and _INTEGER.fullmatch(rest):
            self._lost.add(int(rest))
            return {"lost": int(rest)}
        call, self._open = self._open, None
        if call is None:
            raise ProtocolError(f"answered {shown} while no call was open; answer each call exactly once")
        if word == "error":
            return _masked({"id": call["id"], "raised": "error", "says": rest, "certain": False})
        if call["call"] == "start":
            if answer != "ready":
                raise ProtocolError(f"answered {shown} at start-up; expected ready")
            return {"id": 0, "ok": {}}
        if answer not in ("yes", "no") and not (word == "yes" and _INTEGER.fullmatch(rest)):
            raise ProtocolError(
                f"answered {call['call']} with {shown}; expected {_ANSWERS} (TOKEN and ID are integers)"
            )
        return {"id": call["id"], **self._result(call["call"], call["lock"], word == "yes", rest)}

    def _result(self, call: str, grant: int, yes: bool, token: str) -> Message:
        if call == "held":
            return {"ok": {"held": yes}}
        if not yes:
            return {"fail": "refused" if call.startswith("acquire") else "not-held"}
        if call == "release":
            self._held.discard(grant)
        elif call.startswith("acquire"):
            self._granted.add(grant)
            self._held.add(grant)
            if "token" in self._calls:
                if not token:
                    raise ProtocolError("answered acquire without a token, although its adapter declares tokens")
                return {"ok": {"token": int(token)}}
        return {"ok": {}}


def _masked(answer: Message) -> Message:
    """Mask secrets in an error's text, and then shorten it. Shortening first could leave part of a secret unmasked."""
    return {**answer, "says": redact(answer["says"])[:ERROR_CHARACTERS_KEPT]} if "says" in answer else answer
