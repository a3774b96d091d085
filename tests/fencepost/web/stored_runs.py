"""Made-up runs for the pages of `fencepost serve`."""

import json

import msgspec

from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost.violations import two_holders

HOSTILE = "<script>document.title='taken'</script>"


def add(store, scenario, number, *, verdict="valid", version="lockd 1.0", kind="overlap"):
    """A run as it lies in a store; the violated ones have two holders."""
    run = store / scenario / f"2026-12-{number:02}T00-00-00Z"
    run.mkdir(parents=True)
    events = two_holders().events() if verdict == "invalid" else two_holders().events()[:3]
    if kind == "overlap":  # after a partition it would be a lost grant too, and one diagnosis is one finding
        events = [msgspec.structs.replace(event, value=None) if event.f == "partition" else event for event in events]
    (run / "history.jsonl").write_bytes(b"".join(msgspec.json.encode(event) + b"\n" for event in events))
    (run / "scenario.yaml").write_text("time_limit: 20s\n")
    (run / "repro.yaml").write_text("name: again\n")
    (run / "report.html").write_text("<h1>the report</h1>")
    (run / "versions.json").write_text(json.dumps({"place": "local", "system": {"name": "lockd", "version": version}}))
    named = HOSTILE if scenario == "hostile" else scenario
    finding = {
        "verdict": "invalid",
        "message": "held twice",
        "key": "k1",
        "operations": [{"index": event.index, "process": event.process} for event in events if event.type == "invoke"],
        "data": {"kind": kind},
        "faults": [{"kind": "partition", "took_effect": True}],
    }
    claims = {"mutual-exclusion": {"verdict": verdict, "findings": [finding] if verdict == "invalid" else []}}
    claims["recovery"] = {"verdict": "valid", "numbers": {"seconds": number / 2, "seconds_max": 2.8}}
    code = int(verdict == "invalid")
    about = {"scenario": named, "seed": number, "exit_code": code, "expected": not code, "folder": str(run)}
    results = {"verdict": verdict, "claims": claims, "run": about}
    (run / "results.json").write_text(json.dumps(results))
    return SuiteRun(run, named, Status.VIOLATION if code else Status.PASSED, "", results, 1.0)
