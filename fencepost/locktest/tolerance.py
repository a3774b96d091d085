"""Decides which failures of a `fencepost test` make it exit with 1. The verdict does not depend on that."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from checker.severity import is_safety
from fencepost.exits import Exit, worst
from fencepost.findings import accepted
from fencepost.findings.accepted import Accepted
from fencepost.findings.signature import Signature
from fencepost.locktest.results.result import CaseResult, Failure, LockTestResult, State
from fencepost.run_folder import RunFolder


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The options `--fail-on safety` and `--accepted`."""

    safety_only: bool = False
    accepted: Mapping[str, Accepted] = field(default_factory=dict)

    def apply(self, result: LockTestResult, incomplete: Exit) -> LockTestResult:
        """Return the result with each failure's ID, and the exit code that remains without the tolerated failures.

        `incomplete` is the exit code for the result's `problems`, which are never tolerated.
        """
        test = RunFolder(Path(result.folder))
        broad: defaultdict[str, list[Signature]] = defaultdict(list)

        def judged(failure: Failure) -> Failure:
            violation = result.identify(failure, test)
            reason = "not about safety" if self.safety_only and not failure.safety else None
            if (entry := accepted.of_violation(violation, test, self.accepted)) is not None:
                reason = f"accepted: {entry.reason}"
                if entry.signature != violation.signature.id:
                    broad[entry.signature].append(violation.signature)
            return replace(failure, id=violation.signature.id, tolerated=reason, also=tuple(map(judged, failure.also)))

        result = replace(result, failures=[judged(failure) for failure in result.failures])
        codes = [Exit.VIOLATED for failure in result.parts if failure.tolerated is None]
        codes += [case.state.exit for case in result.cases if self._counts(case)]
        notes = [*result.notes, *(accepted.narrower_ids(old, causes) for old, causes in broad.items())]
        return replace(result, exit_code=int(worst([incomplete, *codes])), notes=notes)

    def _counts(self, case: CaseResult) -> bool:
        """Return whether a case affects the exit code by itself. A broken one does so through its failure."""
        open_claims = [claim for claim, state in case.guarantees.items() if state is State.UNKNOWN]
        minor = case.state is State.UNKNOWN and bool(open_claims) and not any(map(is_safety, open_claims))
        return case.state is not State.BROKEN and not (self.safety_only and minor)
