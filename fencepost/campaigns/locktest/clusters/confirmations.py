"""Builds the cases that repeat a cluster case's violation on a fresh cluster, with as few lock states as show it.

On a user's own service, only a symptom that may be chance is repeated here. Any other violation is a failure already,
and the runs of its story (`bug_stories`) are its repeats. On a shipped server, a rerun also traces the library's lines.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checker.claims import fencing
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause
from fencepost.campaigns.locktest.clusters.cases import ClusterCase, Plan, Planned, Roles
from fencepost.campaigns.locktest.clusters.lock_states import HELD, STATES
from fencepost.campaigns.locktest.clusters.pace import Pace
from fencepost.campaigns.locktest.clusters.rounds import Placement, Round
from fencepost.campaigns.locktest.judging.run_log import Run
from fencepost.campaigns.replays.reduction import stored

#: A race that one key misses is repeated on this many.
RACE_COPIES = 4


def confirmations(
    plan: Plan, planned: Planned, built: ClusterCase, run: Run, fresh: Roles, pace: Pace
) -> Iterator[list[tuple[Cause, Case]]]:
    """Yield the reruns for each claim that a run violated. `fresh` are the roles with which a cluster starts.

    They try the simplest lock state on one key, the next one, the simplest on several keys, and then all states. The
    simplest may have shown the bug only by chance, such as after an earlier fault.
    """

    def state(cause: Cause) -> Placement | None:
        if cause.claim == fencing.CLAIM and plan.subject.promises.tokens != "per-key":
            return Placement(HELD, inside=True)  # the shortest script with grants on every node
        return built.script.placement(run.causes[cause].key)

    def simplicity(cause: Cause) -> tuple[int, bool]:
        return (len(STATES), False) if (one := state(cause)) is None else (STATES.index(one.state), not one.inside)

    is_retold = plan.base.is_deployed and stored.applies_to(built.case.scenario)
    order, reverse = plan.orders(built.script.rounds[0].aim.node, built.roles, fresh)
    for claim in dict.fromkeys(cause.claim for cause in run.causes):
        first, *others = sorted((cause for cause in run.causes if cause.claim == claim), key=simplicity)
        if is_retold and (run.proves(first) or run.shows_twice(first)):
            continue
        second = [(one, state(one), 1, order) for one in others if state(one) != state(first)][:1]
        small = (first, state(first), 1, order), *second
        tries = *small, (first, state(first), RACE_COPIES, reverse), (first, None, 1, order)
        yield [(cause, plan.alone(planned, one, fresh, copies, nodes, pace)) for cause, one, copies, nodes in tries]


def replay(
    plan: Plan, planned: Planned, built: ClusterCase, fresh: Roles, pace: Pace, earlier: Sequence[Round] = ()
) -> Case:
    """Return the case with which a user repeats a run. The run's own scenario would miss if another node leads.

    It begins with the `earlier` cases of the run's cluster, since no fresh cluster has shown the bug without them.
    """
    order, _ = plan.orders(built.script.rounds[0].aim.node, built.roles, fresh)
    return plan.alone(planned, None, fresh, 1, order, pace, earlier)
