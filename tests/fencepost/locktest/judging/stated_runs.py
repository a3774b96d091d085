"""Runs whose findings are stated instead of checked, for the rules that combine several runs."""

from types import SimpleNamespace

from checker import Finding, History, Results, Verdict
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.results.lock_test import State
from tests.checker.script import events

UNSAFE, STUCK = Cause("mutual-exclusion", "acquire"), Cause("available", "release")
_CASE = {"name": "case", "event": "", "forks": True, "own_server": False, "alone": False, "cause_of": None}
_ATTEMPT = {"error": None, "gap": None, "missed": None, "unmet": None, "doubts": (), "starved": False}


def doubt(cause, kind=None, key=None, **data):
    return Finding(cause.claim, Verdict.UNKNOWN, "undecided", key, data={"kind": kind, **data})


def run(*causes, confirms=None, history="1 inspect k", workload="script", nemesis=(), data=None, **fields):
    """Return a run that shows the causes. `fields` are those of its case or its attempt, and `data` its findings'."""
    findings = {cause: Finding(cause.claim, Verdict.INVALID, "violated", data=data or {}) for cause in causes}
    case = {name: fields.pop(name, default) for name, default in _CASE.items()}
    scenario = SimpleNamespace(workload=SimpleNamespace(kind=workload), nemesis=nemesis)
    attempt = _ATTEMPT | {
        "case": SimpleNamespace(scenario=scenario, **case),
        "evidence": Evidence(History.of(events(history)), Results({}, {}, {}, 0), None),
        "violations": list(findings.values()),
        "wrong_answers": [],
        "violated": [cause.claim for cause in causes],
        "state": State.BROKEN if causes else State.HELD,
    }
    assert fields.keys() <= attempt.keys()
    return Run(SimpleNamespace(**attempt | fields), findings, confirms)


def log_of(*runs, forks=False):
    log = RunLog(forks=forks)
    for added in runs:
        log.append(added)
    return log
