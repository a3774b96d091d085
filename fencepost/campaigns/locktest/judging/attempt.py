"""What one run of a case shows: violations, doubts and a gap. None of the three hides another.

A *violation* is a finding that the history proves, and a *doubt* one that it cannot decide. A *gap* is why the run does
not show its case. The checker has set aside what its known limits excuse. A case's waiver adds those that follow
from what the case makes a client do.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from checker import COVERAGE, Finding, History, Promises, Results, Verdict
from checker.chance_counts import Chances
from checker.chances import verdicts
from checker.chances.counting import CLAIMS
from checker.claims import acquire_timeouts, availability
from checker.claims.catalog import EXCLUSION, OF_NODES
from checker.faults.disturbed_time import USUAL_STALLS_NS
from checker.faults.fault_scope import FOREVER
from checker.faults.known_limits import LIMITS
from checker.severity import is_safety, worst_first
from checker.verdict import Excused
from cluster import systems
from fencepost.campaigns.locktest.cases.case_scenario import KEY, Case
from fencepost.campaigns.locktest.cases.requirements import Absent, Evidence, Unserved
from fencepost.campaigns.locktest.judging import lock_coverage, surprises, symptoms
from fencepost.results.lock_test import State
from fencepost.results.of_run import below_floor
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun

#: A run lacked CPU if its clients were starved for more than this share of it.
STARVED_SHARE = 0.1


@dataclass(frozen=True)
class Attempt:
    case: Case
    outcome: Outcome
    history: History | None
    seconds: float

    def relative_to(self, test: Path) -> str:
        """Return the path of its run directory within the directory of its test."""
        return str(self.outcome.folder.path.relative_to(test))

    @cached_property
    def evidence(self) -> Evidence:
        history = self.history or History((), (), {})
        results = self.outcome.results or Results({}, {}, {}, 0)
        return Evidence(history, results, self.outcome.folder.wire)

    @cached_property
    def promises(self) -> Promises | None:
        """The promises that its run recorded."""
        return StoredRun(self.outcome.folder).drawing_options.promises

    @cached_property
    def lines(self) -> frozenset[lock_coverage.Line]:
        """The lines of the lock's own code that any client ran; none unless the clients are written in Python."""
        return lock_coverage.reached(self.outcome.folder)

    @property
    def violated(self) -> tuple[str, ...]:
        """The violated claims, whether or not they are waived."""
        return tuple(self.evidence.results.violated)

    @cached_property
    def _findings(self) -> list[Finding]:
        claims = self.evidence.results.claims
        names = sorted(claims.keys() - {COVERAGE}, key=worst_first)
        found = [one for name in names for one in claims[name].findings if one.verdict is not Verdict.VALID]
        if self._ended_early:
            return found
        # A finding explains the failed steps on its lock, unless it only says that an answer came late.
        explained = {finding.key for finding in found if finding.claim != acquire_timeouts.CLAIM}
        explained.update(excused.key for claim, excused in self.excused if claim == availability.CLAIM)
        return [*found, *surprises.failed_steps(self.case, self.evidence, explained)]

    @property
    def _ended_early(self) -> bool:
        """Whether a violation or a harness failure cut the run short."""
        stopped = self.outcome.enough is not None or self.evidence.timeline.final is None
        return self.history is None or bool(self.error) or (bool(self.evidence.results.violated) and stopped)

    @cached_property
    def waived(self) -> list[Finding]:
        """The findings that the case's waiver covers."""
        steps = self.case.scenario.workload.steps or ()
        return [one for one in self._findings if self.case.waiver.covers(one, self.evidence, steps)]

    @cached_property
    def excused(self) -> list[tuple[str, Excused]]:
        """What the checker's known limits excuse, each with its claim, the worst first."""
        claims = self.evidence.results.claims
        return [(name, one) for name in sorted(claims, key=worst_first) for one in claims[name].excused]

    @cached_property
    def limits(self) -> list[tuple[str, str]]:
        """The claim and the reason of each violation that is waived or excused."""
        waived = (one for one in self.waived if one.claim in (*self.violated, *EXCLUSION))
        own = [(one.claim, self.case.waiver.reason) for one in waived]
        return [*own, *((claim, one.limit) for claim, one in self.excused)]

    @cached_property
    def violations(self) -> list[Finding]:
        return [found for found in self._findings if found.verdict is Verdict.INVALID and found not in self.waived]

    @cached_property
    def wrong_answers(self) -> list[Finding]:
        """The violations of availability that one occurrence proves. A fault that was never healed explains any."""
        if self.error:
            return []
        return [found for found in self.violations if symptoms.is_wrong_answer(found, self.evidence, self.promises)]

    @cached_property
    def doubts(self) -> list[Finding]:
        """The undecided findings, except those about availability that a violation or an early end explains."""
        found = (one for one in self._findings if one.verdict is Verdict.UNKNOWN and one not in self.waived)
        broken = {finding.key for finding in self.violations if finding.claim != acquire_timeouts.CLAIM}
        if self._ended_early or None in broken:  # the run had no chance to show that its locks become free
            return [doubt for doubt in found if is_safety(doubt.claim)]
        cited = {call.index for finding in self.violations for call in finding.operations}

        def is_unrelated(doubt: Finding) -> bool:
            return doubt.key not in broken and cited.isdisjoint(call.index for call in doubt.operations[-1:])

        return [doubt for doubt in found if is_safety(doubt.claim) or is_unrelated(doubt)]

    @property
    def error(self) -> str | None:
        """How the harness failed; None if it did not."""
        return self.outcome.failure or ("nothing was recorded" if self.outcome.results is None else None)

    @cached_property
    def missed(self) -> str | None:
        """Why the run did not reach the situation that its case requires; None if it did."""
        return None if self.history is None else self.case.unmet(self.evidence)

    @cached_property
    def unmet(self) -> str | None:
        """Like `missed`, without the unexpected answers of a lock on which a violation was found."""
        failed = frozenset(one.key for one in self._findings if one.verdict is Verdict.INVALID)
        failed |= {one.key for _, one in self.excused if one.key is not None and LIMITS[one.limit].promise}
        return self.case.unmet(replace(self.evidence, failed=failed)) if failed and self.missed else self.missed

    @cached_property
    def gap(self) -> str | None:
        results = self.evidence.results
        # A floor needs the final phase, which a violation skips. Chances are judged by their sum over all runs.
        causes = {} if self.violated else below_floor(results)
        floor = (cause for demand, cause in causes.items() if demand != verdicts.DEMAND)
        idle = "nothing was checked" if results.nothing_judged or not results.claims else None
        return self.error or next(floor, None) or self.unmet or idle

    @property
    def unexplained(self) -> bool:
        """Whether the run missed its case, and neither the lock's nature nor a violation or limit explains that."""
        if self.evidence.misfired:
            return True
        if self.gap is None or self.case.optional or self._ended_early:
            return False
        if isinstance(self.unmet, Unserved):  # `--fail-on safety` tolerates the doubt, but not the untested case
            return bool(self.doubts)
        return not isinstance(self.unmet, Absent)

    def is_suspect_under(self, promises: Promises, claims: Iterable[str]) -> bool:
        """Return whether the run shows a node's exit, or is unsafe or doubtful under these promises and claims too."""
        if self.history is None or not (self.violations or self.doubts):
            return False
        scenario = replace(self.outcome.scenario, checks=tuple(filter(is_safety, claims)))
        rules = judging.rules_of(scenario, systems.create(scenario.system).tokens_span_keys, promises)
        results = judging.judge(self.history, rules, self.evidence.wire, parts=False)
        again = replace(self, outcome=replace(self.outcome, results=results))
        # Its script was written for other promises, so a step that failed shows nothing.
        unsafe = any(is_safety(finding.claim) for finding in (*again.violations, *again.doubts))
        return unsafe or not set(OF_NODES).isdisjoint(self.violated)

    @cached_property
    def starved(self) -> bool:
        """Whether its clients lacked CPU. If it passed, it may have missed a violation."""
        length_ns = max((event.time for event in self.evidence.history.events[-1:]), default=0)
        return self.evidence.timeline.busy_ns(0, FOREVER) > max(USUAL_STALLS_NS, STARVED_SHARE * length_ns)

    @cached_property
    def chances(self) -> Chances:
        """The run's chances. Those of a guarantee that the case waives are blind."""
        waived = [name for name, claims in CLAIMS.items() if not self.case.waiver.claims.isdisjoint(claims)]
        return {kind: fault.waived(waived) for kind, fault in self.evidence.results.chances.items()}

    @cached_property
    def overlaps(self) -> dict[str, int]:
        """How often the run had too many holders as a known limit, by reason."""
        return dict(Counter(reason for claim, reason in self.limits if claim in EXCLUSION))

    @cached_property
    def guarantees(self) -> dict[str, State]:
        steps = self.case.scenario.workload.steps or ()
        states = {}
        asked = any(step.key == KEY for step in steps if step.do in ("lost", "renew"))  # not only in the warm-up
        for name, claim in self.evidence.results.claims.items():
            if claim.verdict is Verdict.NOT_PROMISED or claim.excused:
                states[name] = State.NOT_PROMISED
            elif name != COVERAGE:
                shown = claim.verdict is Verdict.VALID and self.gap is None and (asked or name != "told")
                states[name] = State.HELD if shown else State.NOT_EXERCISED
        kinds = (self.waived, State.NOT_PROMISED), (self.doubts, State.UNKNOWN), (self.violations, State.BROKEN)
        return states | {one.claim: state for findings, state in kinds for one in findings}

    @property
    def state(self) -> State:
        worst = State.worst(self.guarantees.values())
        if self.error:
            return State.worst([worst, State.ERROR])
        return State.NOT_EXERCISED if worst is State.NOT_PROMISED and self.gap and not self.waived else worst

    @property
    def reason(self) -> str:
        """The reason for `state`; empty if the case passed."""
        if self.state is not State.ERROR and (findings := self.violations or self.doubts or self.waived):
            return headline(findings[0])
        if self.gap or not self.excused:
            return str(self.gap or "")  # msgspec encodes no subclass of str, such as `Absent`
        if self.overlaps:
            return f"two clients held the lock; known limit: {', '.join(self.overlaps)}"
        _, worst = self.excused[0]
        return f"{worst.message.removeprefix(f'key {worst.key!r}: ')}; known limit: {worst.limit}"


def headline(finding: Finding) -> str:
    """Return a finding's first line without the key, whose name means nothing to the user."""
    line = finding.message.partition("\n")[0].removeprefix(f"key {finding.key!r}: ")
    return re.sub(rf"(?<!\S){re.escape(finding.key)}(?![\w-])", "the lock", line) if finding.key else line
