"""Hands the entries of stored runs and tests to `fact_check`."""

import json

import msgspec

from fencepost.atomic_files import document
from fencepost.locktest.results import bug_entries
from fencepost.report import bug_entry, explanation
from fencepost.run_folder import RunFolder
from tests.fencepost.diagnosis import fact_check


def _lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def _check(entry, folder, cited):
    roams = '"connects_to": "any"' in json.dumps(document(folder.record))
    assert entry.steps or not cited
    run = fact_check.Run(_lines(folder.history), _lines(folder.wire), cited, roams=roams)
    fact_check.check(msgspec.to_builtins(entry), run)


def check_test(result, directory):
    for failure in (*result.parts, *result.unconfirmed):
        if failure.folder is not None:
            entry = bug_entries.entry_of(failure, directory, drawn=False)
            _check(entry, RunFolder(directory / failure.folder), failure.cited)


def check_run(folder):
    violations = [finding for _, finding in explanation.in_reading_order(document(folder.results))]
    entries = bug_entry.read(folder.path)
    assert entries
    for entry in entries:
        finding = next(finding for finding in violations if finding.claim == entry.claim)
        violations.remove(finding)
        _check(entry, folder, [call.index for call in finding.operations])
