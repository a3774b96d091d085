"""Dense fault schedules for runs of a few seconds. Each fault repeats or lasts throughout, so they overlap.

None of these faults violates the assumptions of a replicated service, and all work with three nodes.
"""

from __future__ import annotations

import random

from cluster.quantities import NS_PER_MS
from nemesis import kinds
from nemesis.kinds import Value
from nemesis.spec import FaultSpec


def dense_faults(draws: random.Random, count: int, time_limit_ns: int) -> tuple[FaultSpec, ...]:
    """Draw `count` faults of different kinds."""
    pick = draws.choice

    def throughout(kind: str, target: str | None, shape: str | None = None, **options: Value) -> FaultSpec:
        at_ns = draws.randrange(50, 600) * NS_PER_MS
        option_items = tuple(sorted(options.items()))
        return FaultSpec(kind, target, shape, at_ns=at_ns, for_ns=time_limit_ns - at_ns, options=option_items)

    def repeated(kind: str, target: str | None, shape: str | None = None, **options: Value) -> FaultSpec:
        at_ns, for_ns, rest_ns = (draws.randrange(*ms) * NS_PER_MS for ms in ((100, 1_200), (500, 1_100), (100, 900)))
        option_items = tuple(sorted(options.items()))
        return FaultSpec(
            kind, target, shape, at_ns=at_ns, every_ns=for_ns + rest_ns, for_ns=for_ns, options=option_items
        )

    some = ("one", "follower", "majority", "all")
    faults = (
        throughout(kinds.CRASH_LOOP, pick(some), down=(20, pick((60, 400))), up=(200, pick((800, 2_000)))),
        throughout(kinds.TRANSFER, "follower", interval=(20, pick((100, 600)))),
        throughout(kinds.DELAY, pick(("one", "all")), delay=(1, pick((20, 60, 150)))),
        throughout(kinds.FLAPPING, None, pick(("one", "one-way", "isolated-leader")), down=(100, 600), up=(50, 600)),
        throughout(kinds.DISK_SLOW, pick(some), slow=(10, 120)),
        throughout(pick((kinds.DUPLICATE, kinds.REORDER, kinds.LOSS)), "all", share=pick((0.05, 0.3))),
        repeated(pick((kinds.KILL, kinds.KILL, kinds.DISK_LOSE_UNSYNCED)), pick(("leader", "leader", *some))),
        repeated(pick((kinds.PAUSE, kinds.CLIENT_PARTITION)), pick(("leader", "one"))),
        repeated(kinds.PARTITION, "leader", pick(("one", "one-way", "majority-minority"))),
        repeated(kinds.MEMBERSHIP, pick(("leader", "one", "minority")), change=pick(("remove", "replace"))),
    )
    return tuple(draws.sample(faults, count))
