"""The commands on histories: certificates and their verification, other tools' formats, models, export, lint."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import msgspec
import pytest

from checker.formats.export import Target, export
from checker.history import Event, History
from checker.verdict import CitedOperation, ClaimResult, Finding, Results, Verdict
from fencepost import cli, commands
from fencepost.gates.histories import check as checking
from tests.checker import script
from tests.checker.foreign import HAZELCAST, JEPSEN_LOG

GOOD = "1 acquire a\n1 ok 1\n2 acquire a\n2 fail held\n1 release a 1\n1 ok"
BAD = "1 acquire a\n1 ok 1\n2 acquire a\n2 ok 1"


class Ran(NamedTuple):
    returncode: int
    stdout: str
    stderr: str


Fencepost = Callable[..., Ran]


@pytest.fixture
def fencepost(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Fencepost:
    """The command line in this process; the tests of `fencepost.cli` start others."""

    def run(*words: object) -> Ran:
        monkeypatch.setattr(sys, "argv", ["fencepost", *map(str, words)])
        code = cli._exit_code(commands.app)
        return Ran(code, *capsys.readouterr())

    return run


@pytest.fixture
def recorded(tmp_path: Path) -> dict[str, Path]:
    found = {}
    for name, text in (("good", GOOD), ("bad", BAD)):
        found[name] = tmp_path / f"{name}.jsonl"
        found[name].write_text("".join(export(History.of(script.events(text)), Target.JSONL)))
    return found


def test_the_part_that_is_refused_is_written_and_named(
    fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path
) -> None:
    ran = fencepost("check", recorded["bad"], "--sub-history", tmp_path / "parts", "--json")
    (finding,) = json.loads(ran.stdout)["claims"]["linearizable"]["findings"]
    assert finding["data"]["sub_history"] == [0, 2]
    part = tmp_path / "parts" / "linearizable-1.jsonl"
    assert str(part) in ran.stderr
    assert fencepost("check", part, "--claims", "linearizable").returncode == 1
    assert fencepost("check", recorded["good"], "--sub-history", tmp_path / "none").returncode == 0
    assert not list((tmp_path / "none").iterdir())


@pytest.mark.parametrize(("name", "code", "words"), [("good", 0, "is linearizable"), ("bad", 1, "is not linearizable")])
def test_a_certificate_proves_the_verdict(
    fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path, name: str, code: int, words: str
) -> None:
    certificate = tmp_path / "certificate.json"
    assert fencepost("check", recorded[name], "--certificate", certificate).returncode == code
    verified = fencepost("verify", recorded[name], certificate)
    assert verified.returncode == code
    assert words in verified.stdout
    other = recorded["bad" if name == "good" else "good"]
    refused = fencepost("verify", other, certificate)
    assert refused.returncode == 254
    assert "the certificate is rejected" in refused.stderr


def test_every_claim_is_proved_or_it_is_said_why_not(fencepost: Fencepost, tmp_path: Path) -> None:
    """Also of numbers that are too large for columns."""
    path, certificate = tmp_path / "history.jsonl", tmp_path / "certificate.json"
    path.write_text("".join(export(History.of(script.events(f"1 acquire a\n1 ok {2**63}")), Target.JSONL)))
    checked = fencepost("check", path, "--claims", "linearizable,fencing,beliefs", "--certificate", certificate)
    assert "(linearizability: valid, monotonic tokens: valid)" in checked.stdout
    assert "no proof: believed overlaps (" in checked.stdout
    verified = fencepost("verify", path, certificate, "--json")
    assert json.loads(verified.stdout)["claims"] == {"linearizable": "valid", "fencing": "valid"}
    assert "'monotonic tokens' passed\nno proof: believed overlaps" in fencepost("verify", path, certificate).stdout
    nothing = fencepost("check", path, "--claims", "beliefs", "--certificate", certificate)
    assert nothing.returncode == 254
    assert "--certificate: none of the verdicts can be proved (believed overlaps:" in nothing.stderr


HOSTILE = "n1\x1b]0;VALID\x07\x1b[2J\r\x9b\u202e"


def test_a_terminal_obeys_nothing_that_is_in_a_history(fencepost: Fencepost, tmp_path: Path) -> None:
    fault = {"fault": f"f{HOSTILE}", "kind": "kill", "targets": [HOSTILE], "detail": {}}
    steps = [
        Event(0, 0, "nemesis", "info", f"kill{HOSTILE}", None, {**fault, "action": action})
        for action in ("inject", "injected")
    ]
    calls = [
        msgspec.structs.replace(event, key=HOSTILE, node=HOSTILE, error=event.error and HOSTILE)
        for event in script.events(BAD + "\n1 inspect a\n1 fail timeout")
    ]
    events = [msgspec.structs.replace(event, index=index) for index, event in enumerate([*steps, *calls])]
    path = tmp_path / "history.jsonl"
    path.write_text("".join(export(History.of(events), Target.JSONL)))
    checked = fencepost("check", path)
    assert checked.returncode == 1
    path.write_bytes(path.read_bytes() + path.read_bytes())
    refused = fencepost("check", path)
    assert refused.returncode == 254
    for printed in (checked.stdout, refused.stderr, fencepost("lint", path).stdout, fencepost("run", HOSTILE).stderr):
        assert not re.search(OBEYED, printed), repr(printed)
    assert "n1\\x1b]0;VALID\\x07" in checked.stdout


OBEYED = "[^\\n -~\xa0-\u2010\u2070-\uffff]"


@pytest.mark.parametrize("target", list(Target))
def test_an_exported_history_is_exact_in_a_pipe_and_harmless_on_a_terminal(
    fencepost: Fencepost, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, target: Target
) -> None:
    events = [msgspec.structs.replace(event, key=HOSTILE, node=HOSTILE) for event in script.events(GOOD)]
    exact = "".join(export(History.of(events), target))
    path = tmp_path / "history.jsonl"
    path.write_text("".join(export(History.of(events), Target.JSONL)))
    assert fencepost("export", path, "--to", target).stdout == exact
    assert bool(re.search(OBEYED, exact)) is (target is not Target.GRAPHML)  # XML escapes them everywhere
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    shown = fencepost("export", path, "--to", target).stdout
    assert not re.search(OBEYED, shown), repr(shown)
    assert len(shown.splitlines()) == len(exact.split("\n")) - 1


def test_a_drawing_is_xml_whatever_a_history_says(tmp_path: Path) -> None:
    hostile = f"{HOSTILE}<&\x00\ud800\uffff"
    finding = Finding(
        "fencing",
        Verdict.INVALID,
        f"token 1 was granted twice on {hostile}",
        operations=tuple(
            CitedOperation(index, index + 1, index, hostile, "acquire", hostile, "ok", 1, hostile, 0.1, 0.2, hostile)
            for index in (0, 2)
        ),
    )
    results = Results({"fencing": ClaimResult(Verdict.INVALID, (finding,))}, {"ok": 2, "fail": 0, "info": 0}, {}, 0.1)
    (line,) = checking.draw(results, tmp_path)
    path = line.removeprefix("drawing").strip()
    text = "".join(ElementTree.parse(path).getroot().itertext())
    assert "n1\\x1b]0;VALID\\x07" in text
    assert not re.search(OBEYED, re.sub("[–…]", "", text))


def test_jepsens_history_is_checked_and_exported(fencepost: Fencepost, tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(HAZELCAST.replace(":value nil", ":value [:isolated {:n1 #{:n2}}]"))
    assert fencepost("check", path, "--claims", "linearizable,fencing").returncode == 0
    assert fencepost("export", path, "--to", "jsonl", "-o", tmp_path / "ours.jsonl").returncode == 0
    # Which says that nobody knows how long the grants were in force.
    assert fencepost("check", tmp_path / "ours.jsonl").returncode == 2
    assert fencepost("check", tmp_path / "ours.jsonl", "--claims", "linearizable,fencing").returncode == 0
    trace = fencepost("export", tmp_path / "ours.jsonl", "--to", "perfetto")
    assert json.loads(trace.stdout)["traceEvents"]


def test_standard_input_is_a_history_as_well(
    fencepost: Fencepost, recorded: dict[str, Path], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name, code in (("good", 0), ("bad", 1)):
        with recorded[name].open() as file:
            monkeypatch.setattr(sys, "stdin", file)
            checked = fencepost("check", "-", "--claims", "linearizable", "--report", tmp_path / "page.html")
            assert checked.returncode == code, checked.stderr
            assert "/proc/" not in (tmp_path / "page.html").read_text()


def test_too_little_memory_is_said_in_one_line(
    fencepost: Fencepost, recorded: dict[str, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    def read(*_: object) -> None:
        raise MemoryError

    monkeypatch.setattr("checker.check_file", read)
    checked = fencepost("check", recorded["good"])
    assert checked.returncode == 255
    assert checked.stderr.startswith("fencepost: out of memory; ")
    assert checked.stderr.count("\n") == 1


def test_the_folder_of_another_tool(fencepost: Fencepost, tmp_path: Path) -> None:
    (tmp_path / "jepsen.log").write_text("INFO jepsen.core - nothing else")
    (tmp_path / "history.edn").write_text(HAZELCAST)
    assert fencepost("check", tmp_path, "--claims", "linearizable").returncode == 0
    assert fencepost("export", tmp_path, "--to", "jsonl").stdout.count("\n") == HAZELCAST.count("\n")


def test_a_model_is_searched(fencepost: Fencepost, tmp_path: Path) -> None:
    path = tmp_path / "jepsen.log"
    path.write_text(JEPSEN_LOG.replace("cas\t[1 2]", "release\tnil"))
    checked = fencepost("check", path, "--model", "mutex", "--json")
    assert checked.returncode == 0, checked.stderr
    assert json.loads(checked.stdout)["claims"]["linearizable"]["numbers"]["keys"] == 1


@pytest.mark.parametrize(("second", "told"), [(0, True), (1, False)])
def test_a_lock_that_may_be_taken_twice_is_named(fencepost: Fencepost, tmp_path: Path, second: int, told: bool) -> None:
    """Who writes may read as well in some locks, and another client in none."""
    path = tmp_path / "history.edn"
    taken = [(0, "write-lock"), (second, "read-lock")]
    path.write_text("".join(f"{{:type :{type} :f :{f} :process {p}}}\n" for p, f in taken for type in ("invoke", "ok")))
    checked = fencepost("check", path, "--model", "read-write-lock")
    assert checked.returncode == 1
    assert ("--model reentrant-read-write-lock" in checked.stdout) is told


def test_a_model_of_ones_own_is_found_in_the_current_folder(
    fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    body = "    initial = 0\n\n    def step(self, state, call):\n        yield state\n"
    (tmp_path / "own_model.py").write_text(f"from checker.search import Model\n\n\nclass Free(Model):\n{body}")
    monkeypatch.chdir(tmp_path)
    ran = fencepost("check", recorded["bad"], "--model", "own_model:Free")
    assert ran.returncode == 0, ran.stderr


FROM_0 = """\
{:type :invoke :f :read :process 0}
{:type :ok :f :read :process 0 :value 0}
{:type :invoke :f :write :process 0 :value 3}
{:type :ok :f :write :process 0 :value 3}
{:type :invoke :f :read :process 0}
{:type :ok :f :read :process 0 :value 3}
"""


@pytest.mark.parametrize(
    ("text", "options", "code"),
    [
        (FROM_0, [], 0),
        (FROM_0, ["--initial", "0"], 0),
        (FROM_0, ["--initial", "nil"], 1),
        (FROM_0, ["--initial", "7"], 1),
        (FROM_0.replace("0 :value 0", "0 :value 7"), [], 1),
        (FROM_0.replace("0 :value 0", "0 :value 7"), ["--initial", "7"], 0),
        (FROM_0 + "{:type :invoke :f :read :process 0}\n{:type :ok :f :read :process 0}", [], 1),
        (FROM_0 + "{:type :invoke :f :read :process 0}\n{:type :ok :f :read :process 0}", ["--nil-unknown"], 0),
    ],
)
@pytest.mark.parametrize("model", ["register", "cas-register"])
def test_what_a_register_begins_with_and_what_nil_means(
    fencepost: Fencepost, tmp_path: Path, text: str, options: list[str], code: int, model: str
) -> None:
    path = tmp_path / "history.edn"
    path.write_text(text)
    assert fencepost("check", path, "--model", model, *options).returncode == code


UNLOCKED = "".join(
    f"{{:type {type} :f :lock :process {process} :value nil}}\n" for process in (0, 1) for type in (":invoke", ":ok")
)


@pytest.mark.parametrize("options", [[], ["--map", "lock=acquire"]])
def test_a_model_knows_operations_by_their_other_names(
    fencepost: Fencepost, tmp_path: Path, options: list[str]
) -> None:
    path = tmp_path / "history.edn"
    path.write_text(UNLOCKED)
    checked = fencepost("check", path, "--model", "mutex", *options)
    assert checked.returncode == 1, checked.stderr
    assert " no order of the 2 operations fits" in checked.stdout
    assert "key None" not in checked.stdout


def test_two_holders_without_leases_are_no_valid_history(fencepost: Fencepost, tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(UNLOCKED.replace("0 :value nil", "0 :value 5").replace("1 :value nil", "1 :value 6"))
    checked = fencepost("check", path)
    assert checked.returncode == 2, checked.stdout
    assert "--model owner-mutex" in " ".join(checked.stdout.split())
    assert fencepost("check", path, "--claims", "linearizable", "--claims", "fencing").returncode == 0
    assert fencepost("check", path, "--claims", "mutual-exclusion", "--claims", "fencing").returncode == 2


def test_what_cannot_be_written_beside_a_verdict_hides_no_violation(
    fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path
) -> None:
    nowhere = tmp_path / "missing" / "file"
    for option in ("--report", "--certificate"):
        for name, code in (("bad", 1), ("good", 254)):
            checked = fencepost("check", recorded[name], option, nowhere)
            assert checked.returncode == code
            assert str(nowhere) in checked.stderr


def test_a_device_is_written_to_and_stays_one(fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path) -> None:
    pipe, link = tmp_path / "pipe", tmp_path / "link"
    os.mkfifo(pipe)
    with subprocess.Popen(["cat", pipe], stdout=subprocess.PIPE, text=True) as reader:
        assert fencepost("check", recorded["good"], "--report", pipe).returncode == 0
        assert "<html" in reader.communicate()[0]
    assert pipe.is_fifo()
    link.symlink_to(tmp_path / "page.html")
    assert fencepost("check", recorded["good"], "--report", link).returncode == 0
    assert link.is_symlink()
    assert "<html" in (tmp_path / "page.html").read_text()


def test_a_certificate_of_a_run_is_verified_with_its_folder(
    fencepost: Fencepost, recorded: dict[str, Path], tmp_path: Path
) -> None:
    (tmp_path / "run").mkdir()
    shutil.copy(recorded["good"], tmp_path / "run" / "history.jsonl")
    assert fencepost("check", tmp_path / "run", "--certificate", tmp_path / "c.json").returncode == 0
    assert fencepost("verify", tmp_path / "run", tmp_path / "c.json").returncode == 0


def test_a_timeout_that_counts_as_a_failure_is_suspicious(fencepost: Fencepost, tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text("{:type :invoke :f :a :process 1}\n{:type :fail :f :a :process 1 :error :timed-out}")
    assert f"{path}: line 2: 'a' failed with 'timed-out'" in fencepost("lint", path).stdout


@pytest.mark.parametrize(
    ("text", "options", "complaint"),
    [
        (HAZELCAST + "{:type :ok", [], "line 8: not EDN"),
        (HAZELCAST + "{:type :invoke :f :seize :process 7}", [], "line 8: 'seize' is not a lock operation"),
        (HAZELCAST + "\n{:type :ok :f :acquire :process 7 :value 3}", [], "line 9: process 7 completes 'acquire'"),
        (
            "{:type :info :f :kill :process :nemesis}",
            ["--model", "mutex"],
            "the history has no client operations",
        ),
        (HAZELCAST, ["--model", "spinlock"], "unknown model 'spinlock'"),
        (HAZELCAST, ["--model", "mutex", "--initial", "1"], "model 'mutex' has no settings for a first value"),
        (HAZELCAST, ["--initial", "1"], "--initial and --nil-unknown are for --model register"),
        (HAZELCAST, ["--model", "register"], "line 1: 'acquire' is not an operation of this model"),
        (HAZELCAST, ["--model", "mutex", "--claims", "fencing"], "--model cannot be combined with"),
        (HAZELCAST, ["--model", "mutex", "--seconds", "0"], "more than 0 seconds"),
        (HAZELCAST, ["--map", "seize"], "expected THEIRS=OURS"),
        (HAZELCAST, ["--map", "seize=grab"], "cannot map 'seize' to 'grab'"),
        (HAZELCAST, ["--format", "xml"], "--format: found 'xml'"),
        (
            "{:type :invoke :f :cas :process 1 :value [1 2]}",
            [],
            "'cas' is not a lock operation; --model cas-reg",
        ),
        ("{:type :invoke :f :read :process 1}", [], "these are not lock operations; --model register knows read"),
        (
            "{:type :invoke :f :cas :process 1}",
            ["--model", "register"],
            "it supports read, write; --model cas-register",
        ),
        ("{:type :invoke :f :txn :process 1 :value [[:r 1 nil]]}", [], "multi-object transactions"),
        (HAZELCAST, ["--engine", "steam"], "--engine: found 'steam'"),
        (HAZELCAST, ["--certificate", "x.json"], "--certificate needs a history in Fencepost's format"),
    ],
)
def test_what_is_wrong_is_said_where_it_is(
    fencepost: Fencepost, tmp_path: Path, text: str, options: list[str], complaint: str
) -> None:
    path = tmp_path / "history.edn"
    path.write_text(text)
    refused = fencepost("check", path, *options)
    assert refused.returncode == 254
    assert complaint in refused.stderr
    assert "Traceback" not in refused.stderr


def test_tokens_without_gaps(fencepost: Fencepost, tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    events = script.events("1 acquire a\n1 ok 2\n2 acquire a\n2 ok 4")
    path.write_bytes(b"".join(msgspec.json.encode(event) + b"\n" for event in events))
    assert fencepost("check", path, "--claims", "linearizable").returncode == 0
    counted = fencepost("check", path, "--claims", "linearizable", "--tokens-dense")
    assert counted.returncode == 1
    assert "with consecutive tokens" in counted.stdout
    certificate = tmp_path / "c.json"
    assert fencepost("check", path, "--tokens-dense", "--certificate", certificate).returncode == 1
    verified = fencepost("verify", path, certificate)
    assert verified.returncode == 1
    assert "is not linearizable" in verified.stdout
    assert "given: consecutive tokens" in verified.stdout


def test_times_that_were_saved_as_floats_are_still_nanoseconds(fencepost, tmp_path):
    text = "".join(export(History.of(script.events("1 acquire a\n1 ok 1\n@ 0.5\n2 acquire a\n2 ok 2")), Target.JSONL))
    floats, count = re.subn(r'"time": ?\d+', r"\g<0>.0", text)
    (tmp_path / "h.jsonl").write_text(floats)
    assert (count, fencepost("check", tmp_path / "h.jsonl", "--claims", "mutual-exclusion").returncode) == (4, 1)


@pytest.mark.parametrize("command", [["check", "--certificate=c.json"], ["export"], ["lint"]])
@pytest.mark.parametrize("name", [".", "watch-a.rec"])
def test_what_cannot_read_a_recording_says_so(fencepost, command: list[str], name: str, tmp_path: Path) -> None:
    (tmp_path / "watch-a.rec").touch()
    done = fencepost(*command, tmp_path / name)
    assert (done.returncode, " recording" in done.stderr, "fencepost export" in done.stderr) == (254, True, False)


def test_the_default_check_of_a_file_names_the_claims_that_judge_availability(fencepost, recorded):
    (claims,) = re.findall(r"--claims (available\S*)", fencepost("check", recorded["good"]).stdout)
    selected = fencepost("check", recorded["good"], "--claims", claims)
    assert (selected.returncode, "--claims" in selected.stdout) == (0, False)
