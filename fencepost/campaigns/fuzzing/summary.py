"""The summary of a search that made a run for each seed, simulated or real."""

from __future__ import annotations

from pathlib import Path

from cluster.plurals import counted
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.fuzzing.simulated.fuzz import Tally
from fencepost.output.summary import Summary
from fencepost.results.bugs import same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries import bug_entry


def of(tally: Tally, runs: list[str], store: Path) -> Summary:
    """Return the summary, with the stored entries of the `runs`, each once."""
    bugs: dict[object, Bug] = {}
    for run in runs:
        for entry in bug_entry.read(Path(run)):
            replay = bug_entry.replay_command(entry.id or run, store)
            shown = entry.shown_with(("Report", str(RunFolder(Path(run)).report)), replay=replay)
            bugs.setdefault(same_bug.key_of_entry(entry), Bug(shown))
    news = f"{counted(len(tally.found), 'run')} with a violation" if tally.found else "no bug found"
    if tally.as_expected:
        news += f", apart from {tally.as_expected} expected"
    if tally.result.blocking:
        news += "; incomplete"
    extent = f"{counted(tally.runs, 'run')} in {tally.seconds:.0f} s"
    return Summary(tally.result, news, extent, bugs=list(bugs.values()))
