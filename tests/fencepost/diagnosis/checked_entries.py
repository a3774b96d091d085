"""Hands the entries of stored runs and tests to `fact_check` and `proofs`."""

import json
import re

import msgspec

import checker
from checker.faults.unseen_syncs import CAVEAT
from cluster.libraries.runtime import line_trace
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.vocabulary import plain
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.findings.example import Example
from fencepost.results.entries import bug_entry, explanation, picture
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.stored_results import read_results
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.analysis.stored_run import StoredRun
from tests.fencepost.diagnosis import fact_check, proofs


def _lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def raw_run(folder, cited):
    promises = StoredRun(folder).drawing_options.promises
    traces = (
        (file.stem, *line[1:3]) for file in folder.path.glob(f"clients/*{line_trace.SUFFIX}") for line in _lines(file)
    )
    return fact_check.Run(
        _lines(folder.history),
        _lines(folder.wire),
        cited,
        promises=promises and promises.to_dict(),
        logs={file.parent.name: file.read_text(errors="replace") for file in folder.path.glob("nodes/*/timed.log")}
        | {file.name.split(".")[0]: file.read_text() for file in folder.path.glob("clients/*.timed.log")},
        traces=[event for event in traces if event[2]],
        verdicts="\n".join(one.message for _, one in explanation.worst_first(read_results(folder))),
    )


def _cited(finding):
    late = finding.data.get("late_renewal") or finding.data.get("crossed_renewal")
    return [call.index for call in finding.operations] + [late] * (late is not None)


def _check_one_culprit(entry, wire):
    """Check that the request marked as at fault is the one that `Where` says was sent, or the removal that it names."""
    marked = next((record for record in wire if record.index == entry.request), None)
    where = " ".join(entry.where[:1])
    if "removed another client's" in where:
        assert marked.label.startswith(("unlink", "rmdir", "rename")), where
        assert not entry.cause or marked.label.split()[-1] in entry.cause, entry.cause
    elif marked and marked.label != "data" and (sent := re.search(r" (?:sent|called) (\w+)", where)):
        assert marked.label.startswith(sent[1]), (marked, where)


def _check(entry, folder, cited, title=None):
    assert entry.steps or not cited
    if "renewed the lock after losing" in entry.sentence:  # only the requests may show that, and not the finding
        cited = list(dict.fromkeys([*cited, *entry.wrong]))
    stored, history, run = StoredRun(folder), checker.read(folder.history), raw_run(folder, cited)
    run.settled = {
        call.index: (call.outcome, call.token, call.last_time / 1e9)
        for call in proofs.settled(history, stored.options).operations
    }
    assert len(entry.sentence.removesuffix(CAVEAT)) <= 2 * bug_entry.WIDTH
    _check_one_culprit(entry, stored.wire)
    proofs.check(entry, history, stored.options, stored.wire)
    fact_check.check(msgspec.to_builtins(entry), run, title)
    view = HistoryView.of(history.events, stored.drawing_options)
    if (shown := picture.of(entry.brief, view, stored.wire)) is not None:
        fact_check.check_picture(msgspec.to_builtins(shown), msgspec.to_builtins(entry.brief), run)


def check_test(result, directory):
    for failure in (*result.parts, *result.unconfirmed):
        if failure.folder is not None:
            folder = RunFolder(directory / failure.folder)
            cited = _cited(bug_entries.violation_of(failure, folder))
            title = None if failure.title.startswith("under load, ") else plain(failure.title)
            _check(bug_entries.entry_of(failure, directory), folder, cited, title)


def check_heading(folder):
    """Check that the `issue.md` of a run or finding adds only the software, place and faults to a checked sentence."""
    entry, subject = bug_entry.read(folder.path)[0], folder.subject()
    heading = folder.issue.read_text().partition("\n")[0]
    texts = entry.sentence, entry.title, f"{entry.sentence}; {entry.when}"
    assert heading.endswith(tuple(map(bug_entry.escaped, texts)))
    assert subject is None or bug_entry.escaped(subject.release) in heading


def check_finding(run, target):
    """File each bug of a run as a finding's example, and check its entry and its heading against that run."""
    for bug in stored_bugs.read(run):
        Example(bug, run, checker.read(run.history).events).write(target)
        _check(bug_entry.read(target.path)[0], run, _cited(bug.evidence))
        check_heading(target)


def check_run(folder):
    violations = [finding for _, finding in explanation.in_reading_order(read_results(folder))]
    entries = bug_entry.read(folder.path)
    assert entries
    check_heading(folder)
    for entry in entries:
        finding = next(finding for finding in violations if finding.claim == entry.claim)
        violations.remove(finding)
        _check(entry, folder, _cited(finding))
