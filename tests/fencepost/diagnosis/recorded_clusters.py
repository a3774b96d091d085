"""Stores the part of a cluster's history that its diagnosis needs.

    python -m tests.fencepost.diagnosis.recorded_clusters NAME RUN_DIRECTORY CLAIM

writes `recorded/NAME.json.xz`, from a case or a period whose first violation of CLAIM is the one to keep.
"""

import lzma
import sys
from pathlib import Path

import msgspec
from msgspec.structs import replace

import checker
from checker.events import NEMESIS, Event
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs.analysis.stored_run import StoredRun
from tests.fencepost.diagnosis.failovers import diagnosis_of

RECORDED = Path(__file__).with_name("recorded")
#: The nemesis events that no diagnosis reads.
_NOISE = ("busy", "answers-again", "replicas", "clocks", "counters")


class Recording(msgspec.Struct):
    claim: str
    promises: checker.Promises
    events: list[Event]

    def violation(self):
        """Return the first violation and its diagnosis. Either may be None."""
        history = checker.History.of(self.events)
        findings = checker.check(history, [self.claim], checker.Options(promises=self.promises)).claims[self.claim]
        finding = next((one for one in findings.findings if one.verdict is checker.Verdict.INVALID), None)
        return finding, finding and diagnosis_of(finding, history, self.promises)

    def entry(self, directory):
        """Return the entry that a run in an empty directory gives the first violation."""
        finding, options = self.violation()[0], checker.Options(promises=self.promises)
        return run_entries.entry_of(Recorded(finding, HistoryView.of(self.events, options), (), RunFolder(directory)))

    def of_keys(self, keys):
        kept = [one for one in self.events if (one.f not in _NOISE if one.process == NEMESIS else one.key in keys)]
        return Recording(self.claim, self.promises, [replace(one, index=place) for place, one in enumerate(kept)])


def load(name):
    return msgspec.json.decode(lzma.decompress((RECORDED / f"{name}.json.xz").read_bytes()), type=Recording)


def _without_position(diagnosis):
    return diagnosis and replace(diagnosis, origin=None, calls=())


def record(name, folder, claim):
    """Store the calls on the cited keys and, if the diagnosis depends on more, on one other key or on all."""
    history = checker.read(folder.history)
    whole = Recording(claim, StoredRun(folder).drawing_options.promises, list(history.events))
    finding, diagnosis = whole.violation()
    cited = {finding.key, *(call.key for call in finding.operations)}
    choices = cited, *(cited | {key} for key in list(history.by_key)[:30]), set(history.by_key)
    for part in map(whole.of_keys, choices):
        found, diagnosed = part.violation()
        if found is not None and _without_position(diagnosed) == _without_position(diagnosis):
            (RECORDED / f"{name}.json.xz").write_bytes(lzma.compress(msgspec.json.encode(part), preset=9))
            return
    raise ValueError(f"no part of {folder.path} has the diagnosis of the whole")


if __name__ == "__main__":
    record(sys.argv[1], RunFolder(Path(sys.argv[2])), sys.argv[3])
