"""`fencepost check` on other tools' histories. Each option that a message suggests is run."""

import gzip
import json
import re

import pytest

from checker.formats import files
from tests.docs.markdown import DOCS, blocks


@pytest.mark.parametrize(
    ("case", "arguments", "code", "says"),
    [
        ("pairs", "", 254, "--model cas-register"),
        ("pairs", "--model cas-register", 0, "--independent"),
        ("pairs", "--model cas-register --independent", 0, ""),
        ("first-read-zero", "--model cas-register --independent", 0, "with --initial nil the history is invalid"),
        ("first-read-zero", "--model cas-register --initial nil", 1, ""),
        ("nothing-worked", "--model cas-register --independent", 2, "no operation succeeded"),
        ("client-in-answer", "--model fenced-mutex", 0, ""),
        ("client-in-answer", "", 2, "--model owner-mutex"),
        ("client-in-answer", "--model owner-mutex", 0, ""),
        ("lock-in-value", "--token token --claims fencing,linearizable", 0, ""),
        ("lock-in-value", "--model fenced-mutex", 0, ""),
        ("call-return", "", 254, "--model key-value"),
        ("call-return", "--model key-value", 1, "line 3"),
    ],
)
def test_reported_case(check, case, arguments, code, says):
    name = "operations.json" if case == "call-return" else "history.edn"
    found, output = check(f"{name} {arguments}", case=f"history-{case}")
    assert (found, says in output) == (code, True), output


def edn(*operations):
    """Each operation is (process, f, value, further fields of its `ok`)."""
    return "".join(
        f"{{:type :{kind} :process {process} :f :{f} :value {value} {' '.join(more) * (kind == 'ok')}}}\n"
        for process, f, value, *more in operations
        for kind in ("invoke", "ok")
    )


def test_a_value_that_clients_share_names_the_lock(check):
    history = edn((0, "acquire", 1), (1, "acquire", 2), (0, "release", 1), (1, "acquire", 1))
    code, output = check("h --model owner-mutex", {"h": history})
    assert (code, "--map-field value=ignore" in output) == (0, True)
    assert check("h --model owner-mutex --map-field value=ignore")[0] == 1
    assert check("h --model owner-mutex", {"h": history + edn((0, "acquire", 2))})[0] == 1


def test_a_value_of_one_client_is_not_taken_for_the_lock(check):
    code, output = check("h --model mutex", {"h": edn((0, "acquire", '"a"'), (1, "acquire", '"b"'))})
    assert (code, "--map-field value=key" in output) == (1, True)
    assert check("h --model mutex --map-field value=key")[0] == 0


@pytest.mark.parametrize("how", ["--claims fencing", "--model fenced-mutex"])
@pytest.mark.parametrize(("second", "code"), [(41, 0), (39, 1)])
def test_a_token_beside_the_value_is_checked(check, how, second, code):
    history = edn((0, "acquire", 7, ":epoch 40"), (0, "release", 7), (1, "acquire", 7, f":epoch {second}"))
    assert check(f"h --token epoch {how}", {"h": history})[0] == code


def test_a_register_that_holds_pairs_is_not_split_by_key(check):
    read = "{:type :invoke :process 0 :f :read :value nil}\n{:type :ok :process 0 :f :read :value [1 1]}\n"
    assert check("h --model register", {"h": edn((0, "write", "[1 1]"), (0, "write", "[2 2]")) + read})[0] == 1


@pytest.mark.parametrize(("put_returns", "code"), [(29, 1), (30, 0), (None, 0)])
def test_call_and_return_under_other_names(check, put_returns, code):
    history = [
        {"start": 30, "end": 40, "in": {"kind": 0}, "result": ""},
        {"start": 10, "end": put_returns, "in": {"kind": 1}, "value": "x"},
    ]
    assert "--map-field" in check("h --model key-value", {"h": history})[1]
    command = "h --model key-value --map 0=get --map 1=put --map-field start=call --map-field end=return"
    assert "--map-field FIELD=f" in check(command)[1]
    assert "no record has the field 'kind'" in check(f"{command} --map-field kind=f")[1]
    assert check(f"{command} --map-field in.kind=f")[0] == code


@pytest.mark.parametrize("block", blocks(DOCS / "reference/histories.md", "jsonl"), ids=["tokens", "no tokens"])
@pytest.mark.parametrize("numbers", [r'"time":\d+', r":\d+"])
def test_whole_floats_mean_the_same_as_integers(check, block, numbers):
    def verdicts(text):
        code, output = check("h --claims mutual-exclusion,answers", {"h": text})
        return code, output.partition(" operations ")[0]

    assert verdicts(re.sub(numbers, r"\g<0>.0", block.text)) == verdicts(block.text)
    assert check("floats.jsonl", case=".")[0] == 1


def test_the_time_unit_is_stated_and_can_be_named(check):
    history = [
        {"process": token, "time": time, "type": kind, "f": "acquire", "value": value}
        for token, time in [(1, 1000), (2, 4000)]
        for kind, value in [("invoke", {"lease_ms": 2000}), ("ok", token)]
    ]
    code, output = check("h", {"h": "\n".join(map(json.dumps, history))})
    assert (code, "--time-unit ms" in output) == (1, True)
    assert check("h --time-unit ms")[0] == 0


def test_a_compressed_history_is_read_without_proc(check, monkeypatch, tmp_path):
    monkeypatch.setattr(files, "PROC", tmp_path / "absent")
    assert check("h.gz", {"h.gz": gzip.compress((DOCS / "examples" / "history.jsonl").read_bytes())})[0] == 1
