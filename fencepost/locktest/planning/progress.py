"""The progress line of `fencepost test`, and its forecast."""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from cluster.plurals import counted
from fencepost.console.progress import STATUS_EVERY_S, Status, about, bar
from fencepost.locktest.planning.state import LockTestState


class CaseProgress(Status):
    def __init__(
        self, state: LockTestState, clock: Callable[[], float] = time.monotonic, *, explores: bool = False
    ) -> None:
        super().__init__(clock=clock)
        self.bugs = 0
        self._state = state
        self._done = 0
        self._advanced_s = 0.0
        self._explores = explores
        self._announced = (0, 0.0, False)

    def line(self) -> str:
        agenda = self._state.agenda
        if agenda.done != self._done:
            self._done, self._advanced_s = agenda.done, self.elapsed_s
        done, total = (len(self._state.log.basics) + number for number in (agenda.done, agenda.total))
        count = f"{bar(done, total)} {done}/{total}" if agenda.complete else f"{done} done"
        parts = [count * bool(agenda.total), counted(self.bugs, "bug") * bool(self.bugs), super().line()]
        if self._explores and agenda.complete and not agenda.open:
            parts[0] = f"{counted(done, 'case')} and {self._state.log.forgotten} random ones"
            parts.append(f"{about(agenda.spare_s)} left" if math.isfinite(agenda.spare_s) else "")
        elif not self.doing:
            if agenda.needed_s is not None and agenda.open:
                limited = agenda.spare_s < agenda.needed_s
                parts.append(f"limit in {about(agenda.spare_s)}" if limited else f"{about(agenda.needed_s)} left")
            stalled = self.elapsed_s - self._advanced_s >= STATUS_EVERY_S
            slow = "long cases" * stalled if agenda.open else "the last reruns"
            early = "the cases without faults" if agenda.total else "the servers to start"
            cause = agenda.waiting_for or (slow if agenda.complete else early)
            parts.append(cause and f"waiting for {cause}")
        return "  ".join(filter(None, parts))

    def forecast(self) -> str | None:
        """Return how long the whole test takes and what its limit leaves out; None unless that is news."""
        agenda = self._state.agenda
        (total, earlier_s, limited) = self._announced
        if agenda.needed_s is None or self._explores:
            return None
        whole_s = self.elapsed_s + agenda.needed_s
        cut = {case.name: case.row for case in agenda.beyond_limit}
        alike = math.isclose(total, agenda.total, rel_tol=0.1) and math.isclose(earlier_s, whole_s, rel_tol=0.3)
        if alike and (limited or not cut):
            return None
        self._announced = agenda.total, whole_s, bool(cut)
        cases = (*agenda.open.values(), *(run.attempt.case for run in self._state.log.runs))
        lost = ", ".join(sorted({*cut.values()} - {case.row for case in cases if case.name not in cut}))
        text = f"The whole test{' now' * bool(total)} takes {about(whole_s)}."
        if total and total != agenda.total:
            text += f" The number of cases changed by {agenda.total - total:+}."
        if cut:
            text += f" --for will leave out about {len(cut)}."
        if lost:
            text += f" No time for: {lost}."
        return text
