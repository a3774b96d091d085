"""Finds the chances of a second holder: a rival asked for a lock that had to stay held.

A lock is *challenged* by another client's acquire that was answered while it was held, or that waited for it
undisturbed. An error is no challenge, since it says nothing about the lock. For each fault:

- Of servers: the lock was granted before the fault began, and challenged once it was in effect. The damage may come
  with the healing, or a second holder later still, so the lock is blind if either of those challenges is.
- Of a client: that client held the key or was in a call on it. A lock may rightly end with its holder, so the next
  grant counts too: it is what a careless takeover, or the former holder's release, would break.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checker.chance_counts import ONE_HOLDER, Count
from checker.chances.key_calls import KeyCalls
from checker.chances.occasions import Chance, Occasion, answered_at
from checker.claims import mutual_exclusion
from checker.claims.ghost_locks import KEEPER
from checker.excuses import Excuses
from checker.faults.exemptions import RENEWED_WITH_LEFT, Exemptions, Threat, lifetime_ns
from checker.faults.fault_scope import FOREVER
from checker.faults.known_limits import CLIENT_CLOCK, CLOSED, LIMITS
from checker.faults.supposed_grant import SupposedExemptions, as_granted
from checker.lock.grant_intervals import by_time
from checker.lock.token_order_exclusion import Overlap
from checker.operations import OPEN, Operation, is_shared, thread_of, wait_end
from checker.timeline import NANOSECONDS

#: A waiter has challenged a lock after this long, and after twice the time that an acquire takes anyway.
WAITED_NS_MIN = NANOSECONDS // 4


class Challenge(NamedTuple):
    """A `rival` that had to be kept out at a time and history position, by the `holders`."""

    rival: Operation
    time_ns: int
    position: int
    holders: Sequence[Operation]

    @property
    def succeeded(self) -> bool:
        return self.rival.outcome == "ok" and self.position == self.rival.end


class SecondHolders:
    """An acquire takes at least `acquire_ns`. With `strict`, a claim is checked that no fault exempts.

    A lock that `blocks` makes its rivals wait, whatever limit they gave.
    """

    def __init__(
        self, exemptions: Exemptions, excuses: Excuses | None, acquire_ns: int, *, strict: bool, blocks: bool
    ) -> None:
        self._exemptions = exemptions
        self._supposed = SupposedExemptions(exemptions)
        self._excuses = excuses
        self._waited_ns = max(WAITED_NS_MIN, 2 * acquire_ns)
        self._strict = strict
        self._blocks = blocks

    def without_faults(self, key: KeyCalls, until: int) -> Iterator[Chance]:
        """Yield a chance for each lock that was challenged before the history position `until`."""
        for grant in key.grants:
            first = next(self._challenges(key, grant, grant.end, grant.last_time), None)
            if first is not None and answered_at(first.rival) < until:
                yield self._chance(key, None, grant, first)

    def kept_out(self, key: KeyCalls, grant: Operation, position: int, time_ns: int) -> Operation | None:
        """Return the first rival that challenged a lock after a history position and a time, unless it was blind."""
        first = next(self._challenges(key, grant, position, time_ns), None)
        if first is None or not self._chance(key, None, grant, first).counted.chances:
            return None
        return first.rival

    def across(self, key: KeyCalls, occasions: Sequence[Occasion]) -> Iterator[Chance]:
        """Yield a chance for each lock of the key and each of the occasions across which it was challenged."""
        for occasion in occasions:
            grants = key.granted_before(occasion.began)
            if occasion.clients is not None:
                grants = [*key.granted_before(occasion.in_effect), *key.granted_next(occasion.in_effect)]
            for grant in {grant.index: grant for grant in grants}.values():
                decisive = self._decisive(key, grant, occasion, occasions)
                chances = [self._chance(key, occasion, grant, challenge) for challenge in decisive]
                if chances:
                    yield max(chances, key=lambda chance: (chance.counted.unproven, chance.counted.blind))

    def _decisive(
        self, key: KeyCalls, grant: Operation, occasion: Occasion, occasions: Sequence[Occasion]
    ) -> list[Challenge]:
        """Return the challenges in which the occasion's damage to a lock would first show."""
        challenges = self._challenges(key, grant, occasion.in_effect, occasion.in_effect_ns)
        if (first := next(challenges, None)) is None:
            return []
        if occasion.clients is not None or first.succeeded:
            return [first]
        decisive = [first]
        for challenge in challenges:
            follows_healing = decisive[-1].rival.index < occasion.healed < challenge.rival.index
            if follows_healing or (challenge.succeeded and _is_latest(occasion, occasions, challenge)):
                decisive.append(challenge)
            if challenge.succeeded or (challenge.rival.index > occasion.healed and not self._is_lost_early(key, grant)):
                break
        return decisive

    def _is_lost_early(self, key: KeyCalls, grant: Operation) -> bool:
        hold = key.holds[grant.index]
        return any(rival.last_time < hold.over(hold.asked)[0] for rival in key.granted_next(grant.end + 1))

    def _challenges(self, key: KeyCalls, grant: Operation, position: int, time_ns: int) -> Iterator[Challenge]:
        """Yield the challenges of a lock after a history position and its time, in the order of their calls."""
        hold = key.holds[grant.index]
        until_ns = hold.over(hold.asked)[0]
        if until_ns <= time_ns:
            return
        earlier = (call for call in key.calls.overlapping(position, position) if call.index > grant.end)
        first = min((call.index for call in earlier), default=max(position, grant.end))
        for place in range(bisect_right(key.acquires, first - 1, key=lambda call: call.index), len(key.acquires)):
            rival = key.acquires[place]
            if rival.invoke.time >= until_ns:
                return
            if rival.index > position and rival.last_time < until_ns:
                moment = rival.last_time, answered_at(rival)
            else:
                moment = self._has_waited(rival, max(time_ns, rival.invoke.time)), max(position, rival.index)
                if moment[0] >= min(until_ns, rival.last_time, OPEN if self._blocks else wait_end(rival)):
                    continue
            holders = self._holders_against(key, rival, moment[0])
            if grant in holders and len(holders) >= self._exemptions.promises.permits:
                yield Challenge(rival, *moment, holders)

    def _has_waited(self, waiter: Operation, since: int) -> int:
        """Return when (ns) a call had waited long enough without a fault that can have held it up."""
        # Such a keeper asks only once it has been served again, so no earlier fault still delays its messages.
        is_served = self._blocks and waiter.value.get("step") == KEEPER
        while faults := self._exemptions.impacts.delaying(waiter, since + self._waited_ns, since):
            if is_served and max(fault.end for fault in faults) < waiter.invoke.time:
                break
            if (since := max(fault.delivered for fault in faults) + 1) >= waiter.last_time:
                break
        return since + self._waited_ns

    def _holders_against(self, key: KeyCalls, rival: Operation, time_ns: int) -> list[Operation]:
        """Return the grants that had to keep the rival out at that time; none if its acquire may be reentrant."""
        client = self._exemptions.impacts.client
        holders = [grant for grant in key.holders(time_ns) if grant is not rival]
        if any((client(grant), thread_of(grant)) == (client(rival), thread_of(rival)) for grant in holders):
            return []
        return [grant for grant in holders if grant.end < rival.index and not (is_shared(grant) and is_shared(rival))]

    def _chance(self, key: KeyCalls, occasion: Occasion | None, grant: Operation, challenge: Challenge) -> Chance:
        count = Count(chances=1) if self._strict else self._count(key, occasion, challenge)
        return Chance(ONE_HOLDER, occasion, grant, challenge.rival, challenge.time_ns, count)

    def _count(self, key: KeyCalls, occasion: Occasion | None, challenge: Challenge) -> Count:
        """Return the challenge as a chance, unless too few of its holders would have had to keep their grants."""
        rival = challenge.rival
        exemptions = self._exemptions
        if not challenge.succeeded:
            rival = as_granted(rival, challenge.time_ns, challenge.position)
        if not challenge.succeeded and exemptions.terms != exemptions.strict:
            self._supposed.suppose(rival, key.during(challenge.holders, challenge.rival))
            exemptions = self._supposed
        counts = (self._blind(key, occasion, grant, rival, exemptions) for grant in challenge.holders)
        blind = list(filter(None, counts))
        if len(challenge.holders) - len(blind) >= exemptions.promises.permits:
            return Count(chances=1)
        may_have_ended = bool(blind[0].unproven) and challenge.succeeded
        return Count(0, 1, blind[0].unpromised, int(may_have_ended), blind[0].timeout_s)

    def _blind(
        self, key: KeyCalls, occasion: Occasion | None, grant: Operation, rival: Operation, exemptions: Exemptions
    ) -> Count | None:
        """Return the count of a grant that need not have lasted until the rival's; None if it had to."""
        if exemptions.terms.ends(grant)[0] <= rival.last_time:
            threat = exemptions.ended_by(grant, rival.last_time)
            return Count(blind=1) if threat is None else _ended(threat, occasion, grant, exemptions)
        first, (second,) = key.holds[grant.index], by_time([rival], exemptions.strict)
        clash = Overlap(first, second, first.asked, first.over(first.asked))
        excused = self._excuses and self._excuses.of_lost_grant([grant, rival], exemptions)
        if excused and excused.doubt is None:
            return _unpromised(excused, occasion)
        if excused or mutual_exclusion.exceeded_clock_error(clash, exemptions.overlap_timeline):
            return Count(blind=1)
        return None


def _is_latest(occasion: Occasion, occasions: Sequence[Occasion], challenge: Challenge) -> bool:
    """Return whether no other fault began between the occasion's end and the challenge."""
    return not any(other.fault and occasion.healed < other.began < challenge.position for other in occasions)


def _unpromised(threat: Threat, occasion: Occasion | None) -> Count:
    """Return the count of a grant that need not survive the threat. That says nothing about another occasion."""
    is_own = occasion is None or occasion.overlaps(threat.start, threat.end)
    return Count(blind=1, unpromised=int(is_own))


def _ended(threat: Threat, occasion: Occasion | None, grant: Operation, exemptions: Exemptions) -> Count:
    """Return the count of a grant that a fault can have ended, with whether that is only a possibility."""
    promises = exemptions.promises
    if LIMITS[threat.reason].promise or threat.reason == CLIENT_CLOCK:
        return _unpromised(threat, occasion)
    life_ns = lifetime_ns(promises, grant.lease_ns)
    silence_ns = exemptions.silence_ns(threat, grant) if threat.end < FOREVER else FOREVER
    if threat.reason == CLOSED:
        is_proven = threat.sure or promises.on_disconnect == "ends" or exemptions.impacts.servers == 1
        if is_proven:
            return _unpromised(threat, occasion)
    else:
        is_proven = threat.sure or silence_ns >= life_ns
    timeout_ns = max(life_ns, silence_ns / RENEWED_WITH_LEFT if silence_ns < FOREVER else 0)
    return Count(blind=1, unproven=int(not is_proven), timeout_s=math.floor(timeout_ns / NANOSECONDS) + 1)
