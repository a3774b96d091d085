"""Run directories with constructed histories, judged by the real checker."""

import shutil
from pathlib import Path

import msgspec

import checker
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.accepted import Accepted
from fencepost.gates.suites.findings_update import conclude
from fencepost.results.lock_test import LockTestResult
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import layout
from tests.fencepost.synthetic import Script
from tests.fencepost.typed import written

ASKED = {"lease_ms": 900, "wait_ms": 0}


class Story(Script):
    """A history in seconds. Each event uses a key of its own."""

    def __init__(self):
        super().__init__()
        self.token = 0
        self.nemesis(0, "leader", node="n1", term=1)
        self.grant(0.01, 0, "first")

    def grant(self, at_s, client, key, token=None):
        self.token += 1
        self.call(at_s * 1000, 5, client, "acquire", ASKED, "ok", {"token": token or self.token}, key=key)
        return self

    def overlap(self, at_s):
        return self.grant(at_s, 1, f"k{at_s}").grant(at_s + 0.5, 2, f"k{at_s}")

    def stale_token(self, at_s):
        return self.grant(at_s, 1, f"k{at_s}", 5000).grant(at_s + 2, 2, f"k{at_s}", 4000)

    def fault(self, kind, from_s, to_s, target="n1", **detail):
        for at_s, action in ((from_s, "inject"), (from_s + 0.001, "injected"), (to_s, "heal"), (to_s, "healed")):
            about = {"fault": f"{kind}{from_s}", "targets": [target], "evidence": "seen", "detail": detail}
            self.nemesis(at_s * 1000, kind, action=action, **about)
        return self

    def failover(self, at_s):
        self.nemesis(at_s * 1000, "leader", node="n2", term=2)
        return self

    def held_request(self, at_s, call, label):
        self.call(at_s * 1000 - 100, 50_000, 0, call, {**ASKED, "token": 1}, "info", key="other")
        return self.fault("hold-request", at_s, at_s + 5, "client-0", request=label)

    def run(self, store, claims=("mutual-exclusion", "fencing"), name="load"):
        folder, events = layout.create(store, name), self.events()
        written(folder.history, events)
        results = checker.check(events, claims).to_dict()
        violated = results["verdict"] == "invalid"
        results["run"] = {"scenario": name, "folder": str(folder.path), "exit_code": int(violated)}
        write_json(folder.results, results)
        write_json(folder.versions, {"system": {"name": "mine"}})
        return SuiteRun(store / f"{name}.yaml", name, Status.VIOLATION if violated else Status.PASSED, results=results)


#: By directory: what `entry_of_test` was given.
_FAILURES = {}


def entry_of_test(store, failures, name="load"):
    """Return the entry of a test with these failures, each after the name of its bug. Their folders are absolute."""
    folder, bugs = layout.create(store, name), {}
    _FAILURES[folder.path] = failures
    for bug, failure in failures:
        bugs.setdefault(bug, []).append(failure)
    grouped = [msgspec.structs.replace(first, also=tuple(others)) for first, *others in bugs.values()]
    test = LockTestResult("mine", "", "invalid", 1, 0, str(folder.path), {}, grouped, [], [], {}, [])
    write_json(folder.test, msgspec.to_builtins(test))
    shutil.copy(RunFolder(Path(grouped[0].folder)).versions, folder.versions)
    results = {"verdict": "invalid", "claims": {}, "run": {"scenario": name, "folder": str(folder.path)}}
    return SuiteRun(store / f"{name}.yaml", name, Status.VIOLATION, results=results)


def joined(store, entries):
    """Return the entries with the constructed tests as one."""
    if len(tests := [entry for entry in entries if entry.folder in _FAILURES]) < 2:
        return entries
    whole = entry_of_test(store, [failure for test in tests for failure in _FAILURES[test.folder]], tests[0].name)
    return whole, *(entry for entry in entries if entry not in tests)


def night(store, *entries, accepting=(), only_new=False, only_safety=False, replays=None):
    """Conclude a suite; return its summary and findings."""
    decided = {name: Accepted(name, "known") for name in accepting}
    options = {"only_new": only_new, "only_safety": only_safety, "announce": False}
    return conclude("night", joined(store, entries), store / "findings", decided, "", replays=replays, **options)
