"""Decides which violations are failures, from all runs of a test.

1. A safety violation, a node's exit or a definite wrong answer is a failure at once. Any other violation fails if a
   rerun repeats it, or if its symptom occurs twice: in two runs of any cases, or by persisting in one.
2. A violation is cleared only if an experiment shows its innocent cause. Failing to recur is not enough. If such a
   cause exists, but was not shown for this violation, the violation is a doubt.
3. Two innocent causes are known, both of Fencepost's own making. *Forks*: the clients of first runs are forks of one
   process, and may share an owner ID. *Neighbours*: cases share a server, and may end one another's grants.
4. A generated case's violation takes the cause of the shortest case that shows it (`sequences.shrinking`).

`planning.next_cases` turns the open questions into reruns.
"""

from __future__ import annotations

from collections.abc import Collection

from checker.claims.catalog import OF_NODES
from checker.severity import is_safety, worst_first
from fencepost.campaigns.locktest.cases.baseline_cases import WAIT
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.cases.neighbour_cases import BESIDE_OTHERS
from fencepost.campaigns.locktest.cases.requirements import LASTING
from fencepost.campaigns.locktest.judging import doubts, root_causes
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import BasicCheck, Run, RunLog
from fencepost.results.lock_test import State

# Reruns


def by_cause(log: RunLog) -> dict[Cause, list[Run]]:
    """Return the runs that show each cause, except those that other cases disturbed."""
    disturbed = disturbed_runs(log)
    found = dict[Cause, list[Run]]()
    for run in log.runs:
        if run not in disturbed:
            for cause in run.causes:
                found.setdefault(cause, []).append(run)
    return found


def confirming_run(log: RunLog, cause: Cause) -> Run | None:
    """Return the confirming run that repeated a violation of this cause, under any fault; None if none did."""
    failed_again = [run for run in log.runs if run.confirms is not None and run.causes]
    for run in failed_again:
        if cause in run.causes:
            return run
    for run in failed_again:
        same_claim = any(violation.claim == cause.claim for violation in run.attempt.violations)
        if same_claim and _was_meant_for(run, cause):
            return run
    return None


def repeated_by(log: RunLog, attempt: Attempt, causes: Collection[Cause]) -> Cause | None:
    """Return a known symptom that a search's new run repeats on another cluster, preferably an unconfirmed one."""
    if attempt.error:  # an unhealed fault explains any symptom
        return None
    known = by_cause(log)
    repeated = (cause for cause in causes if cause in known and not cause.proves_itself)
    return min(repeated, key=lambda cause: is_confirmed(log, cause), default=None)


def _was_meant_for(run: Run, cause: Cause) -> bool:
    return run.confirms is not None and run.confirms.kin == cause.kin


def was_rerun(log: RunLog, cause: Cause) -> bool:
    """Return whether a run has tried to confirm this cause, and was not spoiled by a harness failure."""
    return any(_was_meant_for(run, cause) and not run.attempt.error for run in log.runs)


def is_repeated(log: RunLog, cause: Cause) -> bool:
    """Return whether a confirming run repeated the cause, or another violation of its claim in the same run."""
    showing = [run for run in log.runs if cause in run.causes]
    siblings = {other for run in showing for other in run.causes if other.claim == cause.claim}
    repeats = list(filter(None, (confirming_run(log, sibling) for sibling in siblings)))
    # A harness failure explains any symptom, so one occurrence must have happened without it.
    return bool(repeats) and (cause.proves_itself or not all(run.attempt.error for run in (*showing, *repeats)))


def is_confirmed(log: RunLog, cause: Cause) -> bool:
    """Return whether a cause is a failure. It is a doubt if an innocent cause is known that may explain it."""
    unclear = {*log.perhaps_forked, *_failed_only_beside_others(log)}
    if any(run.proves(cause) for run in log.runs if run not in unclear):
        return True
    return is_repeated(log, cause) or _recurs(log, cause, unclear) or _persists(log, cause)


def _persists(log: RunLog, cause: Cause) -> bool:
    return any(run.shows_twice(cause) for run in log.runs)


def _recurs(log: RunLog, cause: Cause, unclear: Collection[Run]) -> bool:
    """Return whether two runs show the symptom of a cause. Any cases count, as a race rarely recurs in one case."""
    shown = [run.symptoms for run in log.runs if run not in unclear]
    own = {of_run[cause] for of_run in shown if cause in of_run}
    return any(sum(symptom in of_run.values() for of_run in shown) > 1 for symptom in own)


def is_violation(log: RunLog, check: BasicCheck) -> bool:
    """Return whether a basic check counts as a violation. Unlike a case, it does not allow for a busy machine."""
    if not check.wrong:
        return False
    if check.confirmed or check.again is None:
        return True
    # A second round that passes clears a late answer, but only neighbours can explain an unsafe one.
    return is_safety(check.answer.claim) and not cases_interfere(log)


def confirmed_causes(log: RunLog) -> set[Cause]:
    """Return the failures that no later run can clear. Those of a shared server may yet prove innocent."""

    def is_final(cause: Cause) -> bool:
        if cause.fault and any(run.proves(cause) for run in log.runs):
            return True
        if cause.proves_itself:
            return is_repeated(log, cause)
        return is_repeated(log, cause) or _persists(log, cause) or (was_rerun(log, cause) and is_confirmed(log, cause))

    return set(filter(is_final, by_cause(log)))


def wants_repeat(log: RunLog, name: str) -> bool:
    """Return whether another ordinary run of a case can close its gap, settle a doubt, or blame the forks."""
    runs = log.of(name)
    for run in runs:
        if doubts.lasting_error(log, run):
            return True
        if any(map(doubts.may_be_transient, doubts.unsettled(log, run))):
            return True
    never_exercised = all(run.attempt.gap not in (None, *LASTING) and not run.causes for run in runs)
    return never_exercised or _failures_with_forks(log, name) == 1


def representative_runs(log: RunLog) -> list[Run]:
    """Return the run that the result lists for each case: its worst run or, among equals, its last."""

    def rank(run: Run) -> tuple[object, ...]:
        worst = min((worst_first(cause.claim) for cause in run.causes), default=())
        error = doubts.lasting_error(log, run)
        return not worst, worst, not error, not doubts.unsettled(log, run), bool(run.attempt.gap)

    disturbed = disturbed_runs(log)
    disturbed_cases = {run.name for run in disturbed}
    runs = [run for run in log.runs if run not in disturbed]
    known = {cause for run in runs if run.confirms is None for cause in run.causes}
    candidates = dict[str, list[Run]]()
    for run in runs:
        # A confirming run only represents its case if the first run is void, or if it shows a new cause.
        if run.confirms is None or run.name in disturbed_cases or not known.issuperset(run.causes):
            candidates.setdefault(run.name, []).insert(0, run)
    return [min(of_case, key=rank) for of_case in candidates.values()]


def passed_alone(log: RunLog, name: str) -> bool:
    """Return whether a case has run on a server of its own, and always passed there."""
    runs = log.of(name)
    alone = [run for run in runs if run.confirms is not None]
    if any(run.causes for run in alone):
        return False
    if any(run.attempt.state in (State.HELD, State.NOT_PROMISED) for run in alone):
        return True
    # A lock may be unable to reach the case's situation. A run that missed it counts if the failed runs missed it too.
    missed = {run.attempt.missed for run in runs if run.causes}
    return None not in missed and not missed.isdisjoint(run.attempt.unmet for run in alone)


# Forks


def forks_differ(log: RunLog) -> bool:
    """Return whether forked clients share something, such as an owner ID, that makes a case fail again and again."""
    plain_waits = (run for run in log.of(WAIT.name) if run.confirms)
    if any(cause.safety for run in plain_waits for cause in run.causes):
        return False  # a plain wait is unsafe without forks too, so any case can fail by chance
    rerun_cases = {run.name for run in log.runs if run.confirms}
    return any(_failures_with_forks(log, name) > 1 for name in rerun_cases)


def distrust_forks(log: RunLog) -> None:
    """Discard the failed runs that forking explains, and mark the other failed runs with forks as inconclusive."""
    failed = [run for run in log.runs if run.confirms is None and run.attempt.case.forks and run.causes]
    due_to_forks = {cause for run in failed if _failures_with_forks(log, run.name) > 1 for cause in run.causes}
    explained, unexplained = list[Run](), list[Run]()
    for run in failed:
        if set(OF_NODES).intersection(run.attempt.violated):  # no client may make a server fail
            continue
        if due_to_forks.issuperset(cause for cause in run.causes if cause.safety):
            explained.append(run)
        else:
            unexplained.append(run)
    log.end_forks(explained, unexplained)


def _failures_with_forks(log: RunLog, name: str) -> int:
    """Return how often a case failed with forked clients, if the forks are the likely reason; otherwise 0.

    They are if every forked run was unsafe, no run without forks was, and the case's outcome does not depend on a race.
    """
    if not log.forks:
        return 0
    runs = [run for run in log.of(name) if run.confirms is None]
    for run in runs:
        case = run.attempt.case
        if not case.forks or case.event == CONTENTION:
            return 0
        if not any(cause.safety and not is_repeated(log, cause) for cause in run.causes):
            return 0
    return len(runs) if passed_alone(log, name) else 0


# Neighbours


def cases_interfere(log: RunLog) -> bool:
    """Return whether cases on one server disturb one another, as the case that provokes this has shown."""
    unsafe = any(cause.safety for run in log.of(BESIDE_OTHERS) for cause in run.causes)
    return unsafe and passed_alone(log, BESIDE_OTHERS)


def disturbed_runs(log: RunLog) -> set[Run]:
    """Return the runs whose violations came from other cases on their server. A race needs no such help."""
    return {run for run in _failed_only_beside_others(log) if not root_causes.may_be_race(run.attempt)}


def _failed_only_beside_others(log: RunLog) -> set[Run]:
    if not cases_interfere(log):
        return set()
    failed = (run for run in log.runs if run.causes and set(OF_NODES).isdisjoint(run.attempt.violated))
    on_shared_server = (run for run in failed if not (run.attempt.case.own_server or run.attempt.case.alone))
    return {run for run in on_shared_server if passed_alone(log, run.name)}
