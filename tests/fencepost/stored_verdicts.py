"""Compares `check`, `explain` and the reports with the verdicts in a store.

python -m tests.fencepost.stored_verdicts STORE
"""

import html
import json
import re
import sys
import tempfile
from pathlib import Path

from checker import Verdict, severity
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.runs.store import index
from tests.fencepost.typed import fencepost

_CLAIM_ROW = re.compile(r'<th scope="row">.*?<code>([\w-]+)</code>.*?</th>\s*<td><span class="chip ([a-z ]+)">')


def runs(store):
    """The finished runs of a store, with the cases of each test in its place."""
    stored = (StoredRun(RunFolder(store / run.folder)) for run in index.runs(store, keep=False))
    return [one for run in stored for one in run.cases or [run] if one.state is RunState.FINISHED]


def disagreements(run):
    path, stored = run.folder.path, json.loads(run.folder.results.read_text())
    verdicts = {name: Verdict(claim["verdict"]) for name, claim in stored["claims"].items()}
    with tempfile.TemporaryDirectory() as scratch:
        redrawn = Path(scratch, "report.html")
        checked = fencepost("check", path, "--json", "--report", redrawn)
        if checked.returncode != stored["run"]["exit_code"]:
            yield f"check exits with {checked.returncode} instead of {stored['run']['exit_code']}: {checked.stderr}"
            return
        if json.loads(checked.stdout)["claims"] != stored["claims"]:
            yield "check gives other claims or findings"
        pages = [file.read_text() for file in (redrawn, run.folder.report) if file.exists()]
    for page in pages:
        if f"<title>{stored['verdict']} " not in page:
            yield "a report has another verdict"
        if dict(_CLAIM_ROW.findall(page)) != {name: verdict.label for name, verdict in verdicts.items()}:
            yield "a report has another verdict on a claim"
    explained = fencepost("explain", path, "--json")
    if explained.returncode != bool(run.violated):
        yield f"explain exits with {explained.returncode}: {explained.stderr}"
    elif run.violated:
        told = json.loads(explained.stdout)
        if told["claim"] != min(run.violated, key=severity.worst_first):
            yield f"explain shows {told['claim']}, which is not the worst violated claim"
        if any(html.unescape(re.search("<h1>(.*?)</h1>", page, re.S)[1]) != told["headline"] for page in pages):
            yield "explain and a report have different headlines"


if __name__ == "__main__":
    found = runs(Path(sys.argv[1]).resolve())
    problems = [f"{run.folder.path}: {problem}" for run in found for problem in disagreements(run)]
    violating = sum(bool(run.violated) for run in found)
    print(*problems, f"{len(found)} runs, {violating} with a violation: {len(problems)} disagreements", sep="\n")
    sys.exit(bool(problems) or not found)
