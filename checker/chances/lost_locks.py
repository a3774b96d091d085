"""Finds the chances of an unnoticed loss: a holder checked or renewed a lock that another client had got since.

A check that failed counts too, because a holder that is cut off gets no better answer from a correct lock. A fault of
servers counts only if it reached the holder's own, and one that cuts links only for a check before the healing: that is
when a server answers from its stale state.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from checker.chance_counts import LOST_LOCK, Count
from checker.chances.occasions import Chance, Occasion
from checker.claims import lost_lock
from checker.claims.holder_lookup import Holders
from checker.excuses import Excuses
from checker.faults.exemptions import Exemptions
from checker.operations import LOST, Operation


def across(
    operations: Sequence[Operation],
    occasions: Sequence[Occasion] | None,
    exemptions: Exemptions,
    excuses: Excuses | None,
) -> Iterator[Chance]:
    """Yield the chances on one key. `occasions` is None for a history without faults."""
    if not any(map(_is_question, operations)):
        return
    strict = Holders(operations, exemptions.strict)
    if len(strict.grants) < 2:
        return
    lenient = Holders(operations, exemptions.terms)
    final = lost_lock.is_loss_final(operations, exemptions.terms)
    for hold in strict.holds:
        grant = strict.grant(hold)
        questions = (_as_confirmed(call) for call in strict.uses(hold) if _is_question(call))
        wrong = [call for call in questions if lost_lock.lost_to(strict, hold, call, final=final)]
        for occasion in [None] if occasions is None else occasions if wrong else ():
            reached = (call for call in wrong if occasion is None or _reaches(occasion, grant, call, exemptions))
            if (question := next(reached, None)) is None:
                continue
            other = lost_lock.lost_to(lenient, lenient.hold(grant), question, final=final)
            excused = other and excuses and excuses.of_wrong_answer([grant, other, question])
            count = Count(chances=1) if other and not excused else Count(blind=1)
            yield Chance(LOST_LOCK, occasion, grant, question, question.last_time, count)


def _is_question(call: Operation) -> bool:
    """Return whether a holder asked about its lock. A library's notice is no call, and has no wrong answer."""
    return call.f in (LOST, "renew") and call.completion is not None and call.end != call.index


def _as_confirmed(question: Operation) -> Operation:
    """Return the call as if its answer had been that the lock is held."""
    assert question.completion is not None
    outcome, error = ("fail", "held") if question.f == LOST else ("ok", None)
    return msgspec.structs.replace(question, outcome=outcome, error=error, end=question.completion.index)


def _reaches(occasion: Occasion, grant: Operation, question: Operation, exemptions: Exemptions) -> bool:
    if not (grant.end < occasion.healed and occasion.in_effect < question.index):
        return False
    if occasion.clients is not None:
        return exemptions.impacts.client(grant) in occasion.clients
    if (fault := occasion.fault) is None:
        return True
    if fault.cuts and fault.healing is not None and fault.healing < question.index:
        return False
    if question.node is None or question.node in exemptions.timeline.entries or exemptions.impacts.servers == 1:
        return True
    impacts = exemptions.impacts.affecting(question, occasion.in_effect_ns, occasion.in_effect_ns)
    return any(impact.injected_at == occasion.in_effect and question.node in impact.nodes for impact in impacts)
