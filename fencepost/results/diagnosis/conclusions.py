"""Diagnoses one violation, for every command: the client's mistake and line, or else what went wrong in the cluster."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from checker import Finding, History, Promises
from checker.operations import is_answered
from cluster.wire.log import Record
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import culprit, mistakes, observations, source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.client_traces import Traces
from fencepost.results.diagnosis.clusters import Diagnosis, Experiment, diagnose
from fencepost.results.diagnosis.frames import Source


@dataclass(frozen=True, slots=True)
class Conclusions:
    """What the rules make of a violation. Without a `sentence` or a `when`, the run's own words are used.

    `seen`, `hint` and `shown_as` are those of an observation. `suspects` are the history indexes of calls that must be
    shown, beside the one to which the `blame` points.
    """

    sentence: str = ""
    when: str | None = None
    where: tuple[str, ...] = ()
    mistake: mistakes.Mistake | None = None
    diagnosis: Diagnosis | None = None
    seen: str = ""
    hint: str = ""
    shown_as: str | None = None
    blame: Blame | None = None
    suspects: tuple[int, ...] = ()
    #: The line at fault, and the same as a key if few bugs would lead there.
    source: Source | None = None
    telling_line: Hashable = None
    #: Whether the evidence points to the request of `blame`. Otherwise a fault there only exposed the bug.
    at_request: bool = False


def conclude(
    finding: Finding,
    history: History,
    promises: Promises | None,
    blame: Blame | None,
    *,
    script: tuple[RunFolder, Path] | None = None,
    mistake: mistakes.Mistake | None = None,
    replies: Sequence[Record] | None = None,
    experiment: Experiment | None = None,
    used_cluster: bool = False,
) -> Conclusions:
    """Return what led to a violation. Without `blame`, only the cluster is examined.

    A `script` is given by the directories of its run and its adapter. `mistake` is one that another run of the same bug
    has shown. The other arguments are those of `clusters.diagnose`.
    """
    found = Conclusions(hint=finding.details.advice)
    if blame is not None and (mistake := mistakes.recognize(blame) or mistake) is not None:
        found = Conclusions(mistake=mistake, blame=blame)
    if blame is not None and script is not None:
        found = _of_script(found, blame, *script)
    if found.blame is not None and (blamed := culprit.find(found.blame)) and blamed.request is not None:
        found = replace(found, at_request=blamed.request is found.blame.request)
    if mistakes.blames_client(mistake) or (found.source is not None and mistake is None):
        return found
    diagnosis = diagnose(finding, history, promises, experiment, used_cluster=used_cluster, replies=replies)
    return replace(found, diagnosis=diagnosis)


def _of_script(found: Conclusions, blame: Blame, run: RunFolder, root: Path) -> Conclusions:
    """Add what only a script shows: its clients may be traced, and all of its faults are relevant."""
    traces = Traces(run)
    line = source_lines.find(blame, traces)
    if line is not None and found.mistake is None and not line.telling and _may_be_server(blame, run):
        line = None
    if line is not None:
        source = source_lines.describe(line, blame, traces, root)
        found = replace(found, source=source, telling_line=line.entry.frames[0] if line.telling else None)
    if found.mistake is not None:
        return found
    observed = (line and line.observed) or observations.observe(blame)
    return replace(found, blame=blame, seen=observed.seen, hint=observed.hint, shown_as=observed.shown_as)


def _may_be_server(blame: Blame, run: RunFolder) -> bool:
    """Return whether a server is under test and gave the wrong answer. The line that asked for it is then innocent."""
    subject = run.subject()
    return subject is not None and subject.kind in ("image", "server") and any(map(is_answered, blame.cited[-1:]))
