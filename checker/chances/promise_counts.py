"""Lists what the lock of one history promises, and counts the chances of each item."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import islice

from checker.chance_counts import ANY, NO_FAULT, ONE_HOLDER, TOKENS, Chances
from checker.chances import minorities
from checker.chances.key_calls import KeyCalls
from checker.chances.occasions import Occasions, answered_at
from checker.chances.rules import KeyRules
from checker.chances.second_holders import SecondHolders
from checker.claims.catalog import CATALOG
from checker.faults.exemptions import Exemptions
from checker.grouping import grouped
from checker.operations import LOST, OPEN, Operation
from checker.options import Plan
from checker.promise_list import Promise, row_of, rules_of, survivals_of

#: A rule can have a chance at any grant. These two bound the cost of a long history, so its counts are lower bounds.
RULE_CALLS, COUNT_MAX = 10_000, 10
#: Only the right answer counts for these rules. The others rely on the check that would report a second holder.
_SELF_EVIDENT = (Promise.EXPIRY, Promise.RELEASE, Promise.WAITING, Promise.LOSS_NOTICED)


class PromiseCounts:
    """`operations` are the first `RULE_CALLS` of a history that was checked for the `claims`."""

    def __init__(
        self,
        operations: Sequence[Operation],
        holders: SecondHolders,
        occasions: Occasions,
        exemptions: Exemptions,
        claims: Collection[str],
    ) -> None:
        self._operations = operations
        self._occasions = occasions
        self._exemptions = exemptions
        self._checked = {CATALOG[claim].chances for claim in claims}
        self._keys = [KeyCalls(calls, exemptions) for calls in grouped(operations, lambda call: call.key).values()]
        self._rules = [KeyRules(key, holders, exemptions) for key in self._keys]

    def by_key(self, plan: Plan, chances: Chances, challenges: Mapping[str, Collection[int]]) -> dict[str, int]:
        """Return each promise's chances, given those of each kind of fault, and the calls that test its survival."""
        promises = self._exemptions.promises
        nodes = self._exemptions.impacts.servers if plan.has_servers else 0
        calls = {*plan.offers, *(call.f for call in self._operations)}
        counts = {}
        for rule in rules_of(promises, nodes=nodes, renews="renew" in calls, checks=LOST in plan.offers):
            counts[rule.key] = self._of_rule(rule, chances)
        timeline = self._exemptions.timeline
        for survival in survivals_of(
            promises, nodes=nodes, has_leader=bool(timeline.leaders), has_store=timeline.has_store
        ):
            counts[survival.key] = sum(len(calls) for kind, calls in challenges.items() if row_of(kind) is survival.row)
        return counts

    def _of_rule(self, rule: Promise, chances: Chances) -> int:
        if rule is Promise.TOKENS:
            return chances[ANY if ANY in chances else NO_FAULT][TOKENS].chances
        if rule not in _SELF_EVIDENT and ONE_HOLDER not in self._checked:
            return 0
        # A call after the last one here may have released a lock.
        until = self._operations[-1].index if len(self._operations) == RULE_CALLS else OPEN
        calls = (call for call in self._calls(rule) if answered_at(call) < until)
        return len({call.index for call in islice(calls, COUNT_MAX)})

    def _calls(self, rule: Promise) -> Iterator[Operation]:
        exemptions = self._exemptions
        if rule is Promise.MINORITY:
            yield from minorities.chances(
                self._keys, self._occasions.all, exemptions.timeline, exemptions.impacts.servers
            )
        else:
            for key in self._rules:
                yield from key.chances(rule)
