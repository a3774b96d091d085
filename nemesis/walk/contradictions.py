"""Notices an answer that contradicts the earlier ones of a move, so that the walk ends and is judged at once.

This decides no verdict. What it overlooks is judged at the end of the period, and a false alarm only shortens that.
"""

from __future__ import annotations

from checker.bounds import EARLY_NS
from checker.error_reasons import HELD, NOT_HELD
from checker.history import Event
from checker.operations import LOST
from checker.promises import Promises
from nemesis.walk.injections import now_s


class Contradictions:
    def __init__(self, promises: Promises) -> None:
        self._promises = promises
        self.found = False
        #: By key, its latest grant, and until when (s) that certainly lasts.
        self._latest: dict[str | None, Event] = {}
        self._until_s: dict[str | None, float] = {}

    def is_replaced(self, grant: Event) -> bool:
        return self._latest[grant.key] is not grant

    def _is_held(self, key: str | None) -> bool:
        return self._promises.lease == "ends" and now_s() + EARLY_NS / 1e9 < self._until_s.get(key, 0)

    def _note(self, *, is_wrong: bool) -> None:
        self.found |= is_wrong and self._promises.permits == 1

    def note_grant(self, grant: Event, until_s: float) -> None:
        self._note(is_wrong=self._is_held(grant.key))
        if (earlier := self._latest.get(grant.key)) is not None and self._promises.tokens != "none":
            old, new = ((one.value or {}).get("token") for one in (earlier, grant))
            self._note(is_wrong=old is not None and new is not None and new <= old)
        self._latest[grant.key], self._until_s[grant.key] = grant, until_s

    def note_lease(self, grant: Event, until_s: float) -> None:
        """Take a renewal that has worked, or a release that is about to be sent."""
        if not self.is_replaced(grant):
            self._until_s[grant.key] = until_s

    def note_fresh_refusal(self) -> None:
        self._note(is_wrong=self._promises.answers == "definite")

    def note_answer(self, grant: Event, answer: Event, *, was_replaced: bool) -> None:
        """Take the answer to a check or a renewal. `was_replaced`: the key had a later grant when that was sent."""
        confirms = answer.error == HELD if answer.f == LOST else answer.type == "ok"
        denies = answer.type == "ok" if answer.f == LOST else answer.error == NOT_HELD
        is_denial_wrong = self._promises.answers == "definite" and not self.is_replaced(grant)
        self._note(is_wrong=self._is_held(grant.key) and (confirms if was_replaced else denies and is_denial_wrong))
