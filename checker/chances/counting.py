"""Finds the chances of every guarantee that a check judges, and adds them up by kind of fault."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from checker.chance_counts import ANY, GUARANTEES, LOST_LOCK, NO_FAULT, ONE_HOLDER, TOKENS, Count, FaultCounts
from checker.chances import lost_locks, stale_tokens
from checker.chances.key_calls import KeyCalls, near
from checker.chances.occasions import Chance, Occasion, Occasions, answered_at
from checker.chances.promise_counts import RULE_CALLS, PromiseCounts
from checker.chances.second_holders import SecondHolders
from checker.claims import sole_holder
from checker.claims.catalog import CATALOG, missing
from checker.claims.ghost_locks import KEEPER
from checker.events import Event
from checker.excuses import Excuses
from checker.faults.exemptions import Exemptions
from checker.grouping import grouped
from checker.lock.grant_intervals import reentries
from checker.operations import OPEN, Operation, is_answered, refused, was_leading
from checker.options import Options, Plan

#: The claims that report a wrong answer to each guarantee.
CLAIMS = {one: tuple(name for name, claim in CATALOG.items() if claim.chances == one) for one in GUARANTEES}
#: Without faults every lock may count, so only so many calls are examined. They also show how long an acquire takes.
FIRST_CALLS = 2000


def applies(options: Options) -> bool:
    """Return whether chances are counted: for a run, or for a lock whose promises are declared."""
    return options.plan is not None or options.promises is not None


class Counting:
    """The chances of one history. `events` must include the nemesis's.

    `operations` need only be the `RULE_CALLS`, and those around the faults; see `checker.columns.near_faults`.
    """

    def __init__(
        self,
        operations: Sequence[Operation],
        events: Sequence[Event],
        claims: Collection[str],
        options: Options,
        exemptions: Exemptions,
        excuses: Excuses | None = None,
    ) -> None:
        self._operations = operations
        self._exemptions = exemptions
        self._excuses = excuses if excuses is not None and excuses.possible else None
        self._tokens_span_keys = options.tokens_span_keys
        self._occasions = Occasions(exemptions.timeline, events, exemptions.impacts.servers)
        checked = {claim for claim in claims if missing(claim, exemptions.promises) is None}
        self._checked = checked
        self._plan = options.plan or Plan()
        self._strict = sole_holder.CLAIM in checked
        self.guarantees = [name for name in GUARANTEES if checked.intersection(CLAIMS[name])]
        if LOST_LOCK in self.guarantees and any(map(was_leading, operations)):
            self.guarantees.remove(LOST_LOCK)  # a leader is told by a callback, which may take its time

    def by_fault(self) -> dict[str, FaultCounts]:
        """Return the counts for each kind of fault that took effect."""
        times = Counter(kind for occasion in self._occasions.all for kind in _kinds(occasion))
        reused = Counter(kind for occasion in self._reuses() for kind in _kinds(occasion))
        reused[NO_FAULT] = len({call.key for call in self._operations[:FIRST_CALLS] if is_answered(call)})
        counts: defaultdict[tuple[str, str], Count] = defaultdict(Count)
        counted = set()
        challenges: defaultdict[str, set[int]] = defaultdict(set)
        # Several locks of a semaphore, or several faults of one kind, can have the same call.
        for chance in self.chances():
            for kind in _survived(chance):
                challenges[kind].add(chance.call.index)
            for kind in _kinds(chance.occasion):
                if (kind, chance.guarantee, chance.call.index) not in counted:
                    counted.add((kind, chance.guarantee, chance.call.index))
                    counts[kind, chance.guarantee] += chance.counted
        by_kind = {
            kind: FaultCounts(times[kind], reused[kind], {name: counts[kind, name] for name in self.guarantees})
            for kind in sorted(times) or [NO_FAULT]
        }
        whole = ANY if times else NO_FAULT
        first = self._operations[:RULE_CALLS]
        promises = PromiseCounts(first, self._holders, self._occasions, self._exemptions, self._checked)
        return by_kind | {whole: replace(by_kind[whole], promises=promises.by_key(self._plan, by_kind, challenges))}

    def chances(self) -> Iterator[Chance]:
        """Yield each call whose answer could have been wrong, once for each fault that it counts for."""
        if self._occasions.all:
            return self._across_faults(self._holders)
        return self._without_faults(self._operations[:FIRST_CALLS], self._holders)

    @cached_property
    def _holders(self) -> SecondHolders:
        first = self._operations[:FIRST_CALLS]
        grants = (call for call in first if call.f == "acquire" and call.outcome == "ok")
        acquire_ns = min((call.last_time - call.invoke.time for call in grants), default=0)
        # Keepers ask for held locks without a wait, so a lock that has refused none of them can only block.
        has_keepers = any(call.value.get("step") == KEEPER for call in first)
        blocks = has_keepers and not any(map(refused, self._operations))
        return SecondHolders(self._exemptions, self._excuses, acquire_ns, strict=self._strict, blocks=blocks)

    def _without_faults(self, first: Sequence[Operation], holders: SecondHolders) -> Iterator[Chance]:
        until = first[-1].index if len(first) == FIRST_CALLS else OPEN  # a later call may have released a lock
        by_key = _by_key(first)
        for calls in by_key:
            if ONE_HOLDER in self.guarantees:
                yield from holders.without_faults(KeyCalls(calls, self._exemptions), until)
            if LOST_LOCK in self.guarantees:
                chances = lost_locks.across(calls, None, self._exemptions, self._excuses)
                yield from (chance for chance in chances if chance.call.end < until)
        if TOKENS in self.guarantees:
            for keys in [by_key] if self._tokens_span_keys else ([calls] for calls in by_key):
                yield from stale_tokens.without_faults(_with_tokens(keys), until)

    def _across_faults(self, holders: SecondHolders) -> Iterator[Chance]:
        for calls, key, occasions in self._reached:
            if ONE_HOLDER in self.guarantees:
                yield from holders.across(key, occasions)
            if LOST_LOCK in self.guarantees:
                yield from lost_locks.across(calls, occasions, self._exemptions, self._excuses)
            if TOKENS in self.guarantees and not self._tokens_span_keys:
                yield from stale_tokens.across(_with_tokens([calls]), occasions, self._excuses)
        if TOKENS in self.guarantees and self._tokens_span_keys:
            reached = {occasion.in_effect for _, _, occasions in self._reached for occasion in occasions}
            met = [one for one in self._occasions.all if one.clients is None or one.in_effect in reached]
            yield from stale_tokens.across(_with_tokens(self._by_key), met, self._excuses)

    def _reuses(self) -> Iterator[Occasion]:
        """Yield each occasion once for each key that was in use before it, and answered a call after it."""
        for calls, _, occasions in self._reached:
            answers = (call for call in reversed(calls) if is_answered(call) or call.error == "not-held")
            last = next((call.index for call in answers), -1)
            yield from (one for one in occasions if calls[0].index < one.in_effect < last)

    @cached_property
    def _by_key(self) -> list[list[Operation]]:
        return _by_key(self._operations)

    @cached_property
    def _reached(self) -> list[tuple[list[Operation], KeyCalls, list[Occasion]]]:
        """For each key that was in use when a fault came: its calls, their index, and the faults that reached it."""
        reached = []
        for calls in self._by_key if self._occasions.all else ():
            if during := self._occasions.between(calls[0].index, max(map(answered_at, calls))):
                is_long = len(calls) > FIRST_CALLS and not self._exemptions.promises.several
                key = KeyCalls(near(calls, during) if is_long else calls, self._exemptions)
                reached.append((calls, key, list(filter(key.is_reached_by, during))))
        return reached


def _kinds(occasion: Occasion | None) -> tuple[str, ...]:
    return (NO_FAULT,) if occasion is None else (*occasion.kinds, ANY)


def _survived(chance: Chance) -> list[str]:
    """Return the kinds of fault for which the chance tests the promise that a lock survives them."""
    if chance.occasion is None or chance.guarantee != ONE_HOLDER or not chance.counted.chances:
        return []
    return [kind for kind in chance.occasion.kinds if kind != chance.occasion.misses]


def _by_key(operations: Sequence[Operation]) -> list[list[Operation]]:
    by_key = grouped(operations, lambda call: call.key)
    return list(by_key.values())


def _with_tokens(keys: Sequence[Sequence[Operation]]) -> list[Operation]:
    """Return the grants that drew a token, in the order of their invocation."""
    nested = set[int]().union(*map(reentries, keys))
    grants = (call for calls in keys for call in calls if call.f == "acquire" and call.token is not None)
    return sorted((grant for grant in grants if grant.index not in nested), key=lambda grant: grant.index)
