"""Records the calls of a basic check, so that its failure can be shown and repeated."""

from __future__ import annotations

import time
from collections.abc import Awaitable
from dataclasses import dataclass, replace

from cluster.redaction import redact
from cluster.systems.base import UNABLE, Outcome

KILL = "kill"
_VERBS = {"acquire": "acquires", "release": "releases", "renew": "renews", "lost": "asks whether it lost the lock"}


@dataclass(frozen=True, slots=True)
class CheckedCall:
    """One call, or the kill of its client. Times count from the start of the check.

    `grant` is the position of the acquire whose grant it uses, and `answer` is empty if it succeeded. A `repeated`
    acquire stands for a series of attempts, and has the answer to the last.
    """

    client: int
    do: str
    key: str = ""
    grant: int | None = None
    lease_s: float = 0
    wait_s: float = 0
    shared: bool = False
    repeated: bool = False
    start_s: float = 0
    end_s: float = 0
    answer: str = "no answer"

    def describe(self) -> str:
        subject = f"{self.start_s:.1f} s: client {self.client}"
        if self.do == KILL:
            return f"{subject} is killed"
        how = f", waiting up to {self.wait_s:g} s" if self.wait_s else ""
        if self.repeated:
            how += f", retrying for {self.end_s - self.start_s:.1f} s"
        return f"{subject} {_VERBS[self.do]}{how}: {self.answer or 'succeeded'}"


class CallLog:
    def __init__(self) -> None:
        self._began = time.monotonic()
        self._acquires: dict[tuple[int, int], int] = {}
        self.calls: list[CheckedCall] = []

    async def record(self, call: CheckedCall, making: Awaitable[Outcome], grant: int | None = None) -> Outcome:
        """Make a call and return its outcome. `grant` is the client's number for the grant that it uses."""
        if grant is not None:
            if (call.client, grant) not in self._acquires:  # its acquire failed
                return await making
            call = replace(call, grant=self._acquires[call.client, grant])
        call = replace(call, start_s=self._now_s())
        if self._is_retry(call):
            call = replace(self.calls.pop(), repeated=True)
        position = len(self.calls)
        self.calls.append(call)
        outcome = await making
        answer = "" if outcome.type == "ok" else redact(outcome.error or outcome.type)
        self.calls[position] = replace(call, end_s=self._now_s(), answer=answer)
        if call.do == "acquire" and outcome.type == "ok":
            self._acquires[call.client, (outcome.value or {}).get("grant", 0)] = position
        elif outcome.error == UNABLE and position == len(self.calls) - 1:
            self.calls.pop()
        return outcome

    def killed(self, client: int) -> None:
        now_s = self._now_s()
        self.calls.append(CheckedCall(client, KILL, start_s=now_s, end_s=now_s))

    def _is_retry(self, call: CheckedCall) -> bool:
        if call.do != "acquire" or not self.calls or not (last := self.calls[-1]).answer:
            return False
        return (last.client, last.do, last.key) == (call.client, call.do, call.key)

    def _now_s(self) -> float:
        return time.monotonic() - self._began
