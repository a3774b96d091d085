"""Decides what the runs of disk cases lead to: cuts before the calls that they recorded, and notes for the user."""

from __future__ import annotations

import math
from collections import defaultdict
from dataclasses import replace

from checker import Finding
from checker.claims import mutual_exclusion
from cluster.plurals import counted
from fencepost.campaigns.locktest.cases.case_scenario import OF_CLIENTS, Case, Cause, Symptom, Waiver
from fencepost.campaigns.locktest.clusters import disk_faults, stores
from fencepost.campaigns.locktest.clusters.cases import ClusterCase, Plan, Planned
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.judging import root_causes
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import Run
from nemesis.faults.power_cuts import OFF_DISK

UNUSED = "the nodes write nothing to their volumes or data directories; `data` names a container's data directory"
FIXED_LEASE = Waiver(OF_CLIENTS, "a lease that the servers may fix", proven=False)


def off_disk(attempt: Attempt) -> str | None:
    """Return why a run shows that the service's data is not on the faulty disk; None if it does not."""
    reasons = [one.evidence for one in attempt.evidence.timeline.logged if one.skipped]
    return next((one for one in reasons if OFF_DISK in one), UNUSED if "wrote nothing" in "".join(reasons) else None)


def _overlap_s(finding: Finding) -> float:
    """Return when the second holder got its grant; infinite if the finding does not say."""
    rival = next((one for one in finding.operations if one.index == finding.data.get("rival")), None)
    return (rival and rival.completed_s) or math.inf


class DiskFollowUps:
    """The follow-ups of one test. Its notes are appended to `notes`."""

    def __init__(self, plan: Plan, notes: list[str]) -> None:
        self._plan = plan
        self._notes = notes
        #: Whether a cluster has run on the faulty disks.
        self.work = False
        #: The calls that have a case, by the fault that recorded them.
        self._covered: defaultdict[ClusterFault, set[str]] = defaultdict(set)
        #: The recording cases whose calls have not been given theirs yet.
        self._recordings: dict[Planned, tuple[dict[str, int], int]] = {}
        #: What went wrong in each recording case, also under the cases that follow from it.
        self._symptoms: dict[Planned, tuple[tuple[Symptom, Cause], ...]] = {}

    def untested(self, reason: str) -> None:
        self._note(f"disks were not tested (no power failure, no stall): {reason}")

    def judged(self, built: ClusterCase, attempt: Attempt) -> Attempt:
        """Return the attempt, with a waiver if its stall only showed that the servers may ignore a longer lease.

        Such a lock ends during the election. A stalled leader ends one only when most of the lease has passed.
        """
        if reason := off_disk(attempt):
            # Data elsewhere leaves the promise to survive a power failure undecided. A stall tests no such promise.
            needed = reason != UNUSED and attempt.case.row == disk_faults.POWER_FAILURE
            if reason != UNUSED:
                self.untested(reason)
            return replace(attempt, case=replace(attempt.case, optional=not needed, essential=needed))
        lease_s = built.script.subject.lease_s
        usual_s = self._plan.subject.lease_s
        if lease_s <= usual_s or mutual_exclusion.CLAIM not in attempt.violated:
            return attempt
        start_s = min(one.start_s for one in attempt.evidence.timeline.faults)
        findings = [one for one in attempt.violations if one.claim == mutual_exclusion.CLAIM]
        early = {one.key for one in findings if start_s < _overlap_s(one) < start_s + lease_s / 2}
        if any(one.key not in early for one in findings):
            return attempt
        self._note(
            f"the stalled disk was tried with a lease of {lease_s:g} s, and a lock ended within half of that, as it"
            f" rightly would if the servers fix the lease at {usual_s:g} s. If they do not, this is a bug:"
            f" --lease {disk_faults.STALL_LEASE_S_MAX}s reports it"
        )
        return replace(attempt, case=replace(attempt.case, waiver=FIXED_LEASE))

    def saw(self, planned: Planned, run: Run) -> None:
        fault = planned.fault
        attempt = run.attempt
        self.work |= fault.on_disk
        cuts_power = fault.row in (disk_faults.POWER_FAILURE, stores.POWER_FAILURE)
        if not cuts_power or (fault.outage is not None and fault.outage.call is not None):
            return
        if any(cause.safety for cause in run.causes) and not attempt.case.unpromised:
            self._note(disk_faults.ADVICE)
        # A run that missed its situation is repeated, or leaves a gap.
        if fault not in self._plan.recording or (attempt.gap and not run.causes):
            return
        if (recorded := disk_faults.recorded(attempt.evidence.timeline)) is not None:
            self._recordings[planned] = recorded
            self._symptoms[planned] = tuple(root_causes.symptoms_of(attempt, run.causes))

    def inheriting(self, planned: Planned, case: Case) -> Case:
        """Return the case with the failures of the plain cut that it follows from, for which no call is to blame."""
        return replace(case, inherited=() if planned.fault in self._plan.recording else self._symptoms.get(planned, ()))

    def most(self, pending: list[Planned]) -> int:
        """Return how many more cases there can be, unless the test is thorough."""
        recordings = {*self._recordings, *(one for one in pending if one.fault in self._plan.recording)}
        return len(recordings) * disk_faults.CALLS_MAX

    def cases(self, pending: list[Planned]) -> list[Planned]:
        """Return the cases that the recordings call for. `pending` are the cases that have yet to finish.

        A node that catches up makes the most kinds of call, and is harmed by them most easily. So that phase is first.
        """
        if any(one.fault is disk_faults.CATCH_UP for one in pending):
            return []
        spec = self._plan.subject.spec
        found = list[Planned]()
        for planned in sorted(self._recordings, key=lambda one: one.fault is not disk_faults.CATCH_UP):
            calls, within_ms = self._recordings.pop(planned)
            chosen = disk_faults.chosen(calls, self._covered_for(planned.fault), thorough=spec.thorough)
            cases = [
                case
                for call in chosen
                for fault in disk_faults.cuts_before(
                    planned.fault, call, calls[call], within_ms, thorough=spec.thorough
                )
                if spec.selects((case := Planned(fault, planned.target)).name)
            ]
            if not spec.thorough and (extra := len(cases) - disk_faults.CALLS_MAX) > 0:
                untried = f"{counted(extra, 'kind')} of disk call in {planned.name}"
                self._note(f"the power was not cut before {untried}; --thorough tries them all")
                del cases[-extra:]
            self._covered[planned.fault].update(str(case.fault.outage.call) for case in cases if case.fault.outage)
            self._symptoms |= dict.fromkeys(cases, self._symptoms[planned])
            found += {case.name: case for case in cases}.values()
        return found

    def _covered_for(self, fault: ClusterFault) -> set[str]:
        """Return the calls that need no further case. A command uses the usual files in ways of its own."""
        phases = (disk_faults.CATCH_UP, disk_faults.ONE)
        elsewhere = (call for phase in phases if fault in phases for call in self._covered[phase])
        return {*self._covered[fault], *(call for call in elsewhere if not disk_faults.commits(call))}

    def _note(self, note: str) -> None:
        if note not in self._notes:
            self._notes.append(note)
