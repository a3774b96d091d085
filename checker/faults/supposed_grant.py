"""Asks the exemptions about a history that did not happen: one in which a rival got a lock that was held.

The evidence about a grant changes with that answer. The grant is seen lost at that moment, and no later refusal shows
that it was alive. The evidence about faults and sessions stays, so it is shared with the real history.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from checker.faults.exemptions import Exemptions
from checker.faults.grant_evidence import KeyEvidence
from checker.faults.session_evidence import SessionEvidence, Sign, Source
from checker.faults.threats import UNCERTAIN_CAUSES
from checker.operations import Operation


def as_granted(acquire: Operation, time_ns: int, position: int) -> Operation:
    """Return the acquire as if it had succeeded at this time and history position."""
    answer = msgspec.structs.replace(acquire.invoke, type="ok", time=time_ns, index=position, value=None)
    return msgspec.structs.replace(acquire, completion=answer, end=position, outcome="ok", error=None, token=None)


class SupposedExemptions(Exemptions):
    """The exemptions of a history, for the holders of one key after the latest call of `suppose`."""

    def __init__(self, real: Exemptions) -> None:
        vars(self).update(vars(real))
        self._sessions = _SessionsAlone(real._sessions)
        self.terms = self._terms(UNCERTAIN_CAUSES) if real.terms != real.strict else real.strict

    def suppose(self, rival: Operation, calls: Iterable[Operation]) -> None:
        """Put `rival` in place of the call at its position. `calls` are those of its key while the holders held it."""
        self._keys = {rival.key: KeyEvidence([rival if call.index == rival.index else call for call in calls])}
        self._by_grant = {}


class _SessionsAlone(SessionEvidence):
    """The signs of a live session, without those that need the grant's key to have been refused."""

    def __init__(self, real: SessionEvidence) -> None:
        vars(self).update(vars(real))

    def _signs(self, grant: Operation, time: int) -> Iterator[Sign]:
        return (sign for sign in super()._signs(grant, time) if sign.source is not Source.GRANT)
