"""The progress line of `fencepost test`, and its forecast."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping

from cluster.plurals import counted
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.output.console.progress import STATUS_EVERY_S, Status, about, bar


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
        self._announced = (0, False)
        #: The latest estimate of the required faults, and whether they would not fit when it was made.
        self._required_s, self._lacks_time = 0.0, False
        self._warned = False

    def line(self) -> str:
        agenda = self._state.agenda
        if agenda.done != self._done:
            self._done, self._advanced_s = agenda.done, self.elapsed_s
        parts = [self._count(), counted(self.bugs, "bug") if self.bugs else "", super().line()]
        if self._only_draws():
            parts.append(f"{about(agenda.spare_s)} left" if math.isfinite(agenda.spare_s) else "")
        elif not self.doing:
            cause = self._cause_of_wait()
            parts += [self._time_left(), cause and f"waiting for {cause}"]
        return "  ".join(filter(None, parts))

    def _only_draws(self) -> bool:
        """Return whether a search has finished the listed cases, and runs random ones."""
        agenda = self._state.agenda
        return self._explores and agenda.complete and not agenda.open

    def _count(self) -> str:
        agenda = self._state.agenda
        checks = len(self._state.log.basics)
        done, total = checks + agenda.done, checks + agenda.total
        if self._only_draws():
            return f"{counted(done, 'case')} and {self._state.log.forgotten} random ones"
        if not agenda.total:
            return ""
        return f"{bar(done, total)} {done}/{total}" if agenda.complete else f"{done} done"

    def _time_left(self) -> str:
        agenda = self._state.agenda
        if agenda.needed_s is None or not agenda.open:
            return ""
        if agenda.spare_s < agenda.needed_s:
            return f"limit in {about(agenda.spare_s)}"
        return f"{about(agenda.needed_s)} left"

    def _cause_of_wait(self) -> str:
        agenda = self._state.agenda
        if agenda.waiting_for:
            return agenda.waiting_for
        if not agenda.complete:
            return "the cases without faults" if agenda.total else "the servers to start"
        if not agenda.open:
            return "the last reruns"
        stalled = self.elapsed_s - self._advanced_s >= STATUS_EVERY_S
        return "long cases" if stalled else ""

    def forecast(self) -> str | None:
        """Return how long the whole test takes and what its limit leaves out; None if the user knows that already.

        The duration is stated once, since the progress line follows its changes. If the limit leaves cases out, the
        result states it instead, when the most is known.
        """
        agenda = self._state.agenda
        total, limited = self._announced
        if agenda.required_s != self._required_s:  # it is renewed only when a case ends
            self._required_s, self._lacks_time = agenda.required_s, agenda.required_s > max(0, agenda.spare_s)
        owes_warning = self._lacks_time and not self._warned
        if agenda.needed_s is None or self._explores:
            return self._required_faults().strip() if owes_warning else None
        whole_s = self.elapsed_s + agenda.needed_s
        cut = {case.name: case.row for case in agenda.beyond_limit}
        if cut:
            agenda.whole_s = whole_s
        alike = math.isclose(total, agenda.total, rel_tol=0.1)
        if alike and (limited or not cut) and not owes_warning:
            return None
        self._announced = agenda.total, limited or bool(cut)
        text = self._required_faults() if owes_warning or not total else ""
        if not (total or cut):
            text += f"The whole test takes {about(whole_s)}. "
        if total and total != agenda.total:
            text += f"The number of cases changed by {agenda.total - total:+}. "
        if cut:
            text += "--for will leave out some cases. "  # their number depends on reruns and on the machine's load
        if lost := self._rows_left_out(cut):
            text += f"No time for: {', '.join(lost)}."
        return text.strip()

    def _required_faults(self) -> str:
        """Return a sentence on the node faults that come first, with a space after it; empty if they have run."""
        agenda = self._state.agenda
        if not agenda.required_s:
            return ""
        text = f"The node faults that a verdict requires take {about(self.elapsed_s + agenda.required_s)} in all"
        if not self._lacks_time:
            return f"{text}. "
        self._warned = True
        advice = time_needed.report(self.elapsed_s + agenda.required_s, measured=agenda.needed_s is not None)
        return f"{text}, which is more than --for allows{advice}. "

    def _rows_left_out(self, cut: Mapping[str, str]) -> list[str]:
        """Return the kinds of fault of which no case will run. `cut` has the row of each case that is left out."""
        cases = (*self._state.agenda.open.values(), *(run.attempt.case for run in self._state.log.runs))
        return sorted({*cut.values()} - {case.row for case in cases if case.name not in cut})
