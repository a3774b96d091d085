"""The shipped field maps on restarts and crashes, after which the holder has logged no release."""

import json
import subprocess
import sys
from datetime import datetime, timedelta

import pytest

from checker.recordings.overlapping_work import UNPROVEN

LAYOUTS = {
    "client-go": "I{:%m%d %H:%M:%S}.100000       1 leaderelection.go:257] {}\n",
    "patroni": "{:%Y-%m-%d %H:%M:%S},100 INFO: {}\n",
    "shedlock": "{:%Y-%m-%dT%H:%M:%S}.100Z DEBUG 1 --- [  scheduling-1] n.j.s.core.Executor : {}\n",
}
MESSAGES = {
    "client-go": {
        "asks": "attempting to acquire leader lease ops/shop...",
        "wins": "successfully acquired lease ops/shop",
        "leads": "successfully renewed lease ops/shop",
        "ends": "failed to renew lease ops/shop: timed out waiting for the condition",
    },
    "patroni": {
        "follows": "no action. I am (a), a secondary, and following a leader (b)",
        "wins": "promoted self to leader by acquiring session lock",
        "leads": "no action. I am (a), the leader with the lock",
        "ends": "Demoting self (immediate-nolock)",
    },
    "shedlock": {
        "wins": "Locked 'report', lock will be held at most until {:%Y-%m-%dT%H:%M:%S}.095Z",
        "ends": "Task finished, lock 'report' released",
    },
}


def log(name, script):
    """`10:wins`: that message at second 10. Other words stand for themselves. Leases last 30 s."""
    lines = ["a banner without a timestamp\n"] * 100
    for second, word in (step.split(":") for step in script.split()):
        moment = datetime(2026, 6, 11, 9) + timedelta(seconds=int(second))
        lines.append(
            LAYOUTS[name].format(moment, MESSAGES[name].get(word, word).format(moment + timedelta(seconds=30)))
        )
    return "".join(lines)


@pytest.mark.parametrize("clock_error", ["", "--clock-error 100ms"])
@pytest.mark.parametrize(
    ("name", "first", "second", "code", "unproven"),
    [
        ("client-go", "0:asks 1:wins 600:stopping", "590:asks 617:wins", 0, 1),
        ("client-go", "0:asks 1:wins 60:stopping 62:asks 70:waiting 90:waiting", "5:asks 77:wins", 0, 1),
        ("client-go", "0:asks 1:wins 60:stopping 80:starting 81:asks 120:wins", "5:asks 77:wins 100:stopping", 0, 2),
        ("client-go", "0:asks 1:wins 60:reconciled 90:reconciled", "5:asks 77:wins", 2, 0),
        ("client-go", "0:asks 1:wins 90:reconciled 120:starting 121:asks", "5:asks 77:wins", 2, 0),
        ("client-go", "0:asks 1:wins 3:leads 90:reconciled", "5:asks 77:wins", 2, 0),
        ("client-go", "0:asks 1:wins 90:leads", "5:asks 77:wins", 1, 0),
        ("client-go", "0:asks 1:wins 90:ends", "5:asks 77:wins", 1, 0),
        ("patroni", "0:leads 10:leads", "0:follows 14:wins 15:leads", 0, 1),
        ("patroni", "0:leads 10:leads 20:starting 40:follows 54:wins", "0:follows 14:wins 24:leads 50:leads", 0, 2),
        ("patroni", "0:leads 10:leads 20:leads", "0:follows 14:wins 15:leads", 1, 0),
        ("patroni", "0:leads 10:leads 60:ends", "0:follows 44:wins", 1, 0),
        ("shedlock", "0:wins", "60:wins 62:ends", 0, 1),
        ("shedlock", "0:wins 70:starting 120:wins 122:ends", "31:wins 32:ends", 0, 1),
        ("shedlock", "0:wins", "20:wins 22:ends", 2, 0),
        ("shedlock", "0:wins 70:cannot-unlock", "60:wins 62:ends", 2, 0),
        ("shedlock", "0:wins 70:ends", "60:wins 62:ends", 1, 0),
    ],
)
def test_a_restart_has_a_verdict_and_an_overlap_never_passes(check, name, first, second, code, unproven, clock_error):
    files = {"a.log": log(name, first), "b.log": log(name, second)}
    found, output = check(f"a.log b.log --fields {name} {clock_error} --json", files)
    exempted = json.JSONDecoder().raw_decode(output)[0]["claims"]["alone"]["exempted"]
    # Without a bound on the clocks, an overlap between hosts is not certain.
    assert (found, exempted.get(UNPROVEN, 0)) == (2 if code == 1 and not clock_error else code, unproven), output


@pytest.mark.parametrize(("hour", "code", "says"), [("09", 0, "taken as UTC"), ("11", 2, "precede their own line")])
def test_an_expiry_beside_timestamps_without_a_zone(check, hour, code, says):
    files = {"a.log": log("shedlock", "0:wins"), "b.log": log("shedlock", "60:wins 62:ends")}
    local = {
        name: text.replace("\n2026-06-11T09", f"\n2026-06-11T{hour}").replace(".100Z", ".100")
        for name, text in files.items()
    }
    found, output = check("a.log b.log --fields shedlock", local)
    assert (found, says in output) == (code, True), output


def test_a_pipe_is_searched_for_later_lines_too(tmp_path):
    (tmp_path / "b.log").write_text(log("client-go", "77:wins"))
    command = [sys.executable, "-m", "fencepost", "check", "-", "b.log", "--fields", "client-go"]
    piped = log("client-go", "1:wins 90:reconciled")
    done = subprocess.run(command, cwd=tmp_path, input=piped, capture_output=True, text=True, check=False)
    assert (done.returncode, "reconciled" in done.stdout) == (2, True)
