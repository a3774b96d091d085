"""The outcome of checking one history, as `--json`, `--junit` and a list of histories report it."""

from __future__ import annotations

from typing import Any

import msgspec

from checker import Results
from fencepost.basics.exits import Exit

LABELS = {
    Exit.VALID: "valid",
    Exit.VIOLATED: "invalid",
    Exit.UNKNOWN: "unknown",
    Exit.COVERAGE: "coverage",
    Exit.BAD_INPUT: "unreadable",
    Exit.HARNESS: "failed",
}


class Outcome(msgspec.Struct, frozen=True):
    """`document` has the fields of `results.json`, or `error` if the history could not be checked."""

    path: str
    code: Exit
    document: dict[str, Any]

    @classmethod
    def of(cls, path: object, results: Results, cut_short: str | None) -> Outcome:
        """Return the outcome of a check. A run that was `cut_short` has no verdict unless it shows a violation."""
        document, code = results.to_dict(), Exit(results.exit_code)
        if cut_short is not None:
            document["cut_short"] = cut_short
            if code is not Exit.VIOLATED:
                document["verdict"], code = "unknown", Exit.UNKNOWN
        return cls(str(path), code, document)

    @property
    def reasons(self) -> list[str]:
        """Why the history is not valid, most important first."""
        if "error" in self.document:
            return [self.document["error"]]
        if self.code is Exit.VALID:
            return []
        found = {
            verdict: [
                f"{name}: {finding['message']}"
                for name, claim in self.document["claims"].items()
                for finding in claim["findings"]
                if finding["verdict"] == verdict
            ]
            for verdict in ("invalid", "unknown")
        }
        cut_short = [self.document["cut_short"]] if "cut_short" in self.document else []
        return [*found["invalid"], *cut_short, *found["unknown"]] or ["nothing was checked"]
