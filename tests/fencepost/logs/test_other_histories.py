"""`fencepost check` on other tools' histories. Each option that a message suggests is run."""

import gzip
import json
import random
import re
import shlex
import subprocess
import sys

import pytest

from checker.formats import input_decoding
from tests.docs.markdown import DOCS, blocks
from tests.fencepost.typed import fencepost
from tests.needed import needs_program
from tests.sampling import first_quick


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


@pytest.mark.parametrize(
    ("model", "f", "value"),
    [
        ("mutex", "acquire", "{:lock %s}"),
        ("owner-mutex", "lock", "{:key %s}"),
        ("mutex", "acquire", "nil :lock %s"),
        ("read-write-lock", "write-lock", "%s"),
    ],
)
def test_a_locks_name_is_recognised_in_and_beside_the_value(check, model, f, value):
    release = "write-unlock" if f == "write-lock" else "release"
    a, b = value % '"a"', value % '"b"'
    history = edn((0, f, a), (1, f, b), (0, release, a), (2, f, a))
    code, output = check(f"h --model {model}", {"h": history})
    assert (code, "read as the lock's name" in output) == (0, True)
    assert check(f"h --model {model}", {"h": history + edn((0, f, b))})[0] == 1


@pytest.mark.parametrize(("values", "code"), [(['"a"', '"b"', '"a"'], 0), (['"a"', '"a"', '"a"'], 1), ([1, 2, 1], 1)])
def test_a_semaphores_value_is_a_name_or_a_number_of_permits(check, values, code):
    history = edn(*((process, "acquire", value) for process, value in enumerate(values)))
    assert check("h --model semaphore", {"h": history})[0] == code


@pytest.mark.parametrize(("found", "code"), [("3.0", 0), ("nil", 1)])
def test_a_key_written_as_a_float_is_the_same_key(check, found, code):
    read = "{:type :invoke :process 0 :f :read :value [1.0 nil]}\n{:type :ok :process 0 :f :read :value [1.0 %s]}\n"
    assert check("h --model register", {"h": edn((0, "write", "[1 3]")) + read % found})[0] == code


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


def test_another_time_unit_cannot_expire_the_leases_of_a_run(check, tmp_path):
    fencepost("run", "split-brain", "--place", "sim", "--store", "store", cwd=tmp_path)
    assert [check(f"store/latest --time-unit {unit}")[0] for unit in ("ns", "ms")] == [1, 254]


def test_a_compressed_history_is_read_without_proc(check, monkeypatch, tmp_path):
    monkeypatch.setattr(input_decoding, "PROC", tmp_path / "absent")
    assert check("h.gz", {"h.gz": gzip.compress((DOCS / "examples" / "history.jsonl").read_bytes())})[0] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "pack",
    [
        pytest.param("zstd h -o packed", marks=needs_program("zstd")),
        pytest.param("lz4 h packed", marks=needs_program("lz4")),
        pytest.param("PYTHON -m zipfile -c packed h", marks=needs_program("unzip")),
    ],
)
def test_the_suggested_command_unpacks_a_history(check, tmp_path, pack):
    def shell(command):
        command = command.replace("PYTHON", shlex.quote(sys.executable))
        return subprocess.run(["sh", "-c", command], cwd=tmp_path, capture_output=True, text=True, check=False)

    (tmp_path / "h").write_bytes((DOCS / "examples" / "history.jsonl").read_bytes())
    assert shell(pack).returncode == 0
    suggested = check("packed")[1].partition("use: ")[2]
    assert "INVALID" in shell(suggested.replace("FILE", "packed").replace("fencepost", "PYTHON -m fencepost")).stdout


@pytest.mark.parametrize("name", ["mutex", "owner-mutex"])
def test_the_suggested_reentrant_model_fits(check, name):
    history = edn(*((0, f, "nil") for f in ("acquire", "acquire", "release", "release")))
    assert "--model reentrant-mutex" in check(f"h --model {name}", {"h": history})[1]
    assert check("h --model reentrant-mutex")[0] == 0


def lin_kv(seed):
    """Return the lines of a correct store in the form of Maelstrom's lin-kv, with concurrency and timeouts."""
    chance, store, lines, waiting, processes = random.Random(seed), {}, [], {}, list(range(4))
    for _ in range(200):
        if (process := chance.choice(processes)) in waiting:
            lines.append(waiting.pop(process))
            if ":info" in lines[-1]:
                processes[process % 4] += 4
            continue
        f, (key, old, new) = chance.choice(["read", "write", "cas"]), chance.choices(range(3), k=3)
        value = answer = {"read": "nil", "write": new, "cas": f"[{old} {new}]"}[f]
        kind = "fail" if f == "cas" and store.get(key) != old else "ok"
        if f == "read":
            answer = store.get(key, "nil")
        elif kind == "ok":
            store[key] = new
        kind = "info" if chance.random() < 0.05 else kind
        lines.append(f"{{:type :invoke, :process {process}, :f :{f}, :value [{key} {value}]}}\n")
        waiting[process] = f"{{:type :{kind}, :process {process}, :f :{f}, :value [{key} {answer}]}}\n"
    return "".join(lines)


@pytest.mark.parametrize("seed", first_quick(range(23), 5))
def test_the_advice_for_lin_kv_gives_right_verdicts(check, seed):
    (advice,) = re.findall(r"--model \S+", check("h", {"h": lin_kv(seed)})[1])
    assert check(f"h {advice}")[0] == 0
    stale = edn((999, "write", "[0 7]"), (999, "write", "[0 8]"), (999, "read", "[0 7]"))
    assert check(f"h {advice}", {"h": lin_kv(seed) + stale})[0] == 1


@pytest.mark.parametrize(("depth", "code"), [(190, 0), (600, 254), (2000, 254)])
@pytest.mark.parametrize(
    ("layout", "opening", "closing"),
    [
        ("{:process 0 :type :TYPE :f :write :value VALUE}", "[", "]"),
        ("{:process 0 :type :TYPE :f :write :value VALUE}", "{:a ", "}"),
        ("{:process 0 :type :TYPE :f :write :value 1 :error VALUE}", "#{", "}"),
        ("0\t:TYPE\t:write\tVALUE", "[", "]"),
        ('{"process": 0, "type": "TYPE", "f": "write", "value": VALUE}', '{"a":', "}"),
        ('{"index": 0, "time": 0, "process": 0, "type": "TYPE", "f": "write", "value": VALUE}', '{"a":', "}"),
    ],
)
def test_deep_values_are_checked_or_refused_in_every_format(check, layout, opening, closing, depth, code):
    line = layout.replace("VALUE", f"{opening * depth}1{closing * depth}") + "\n"
    found, output = check("h --model register", {"h": line.replace("TYPE", "invoke") + line.replace("TYPE", "ok")})
    assert (found, "nested too deeply" in output) == (code, code == 254), output


@pytest.mark.parametrize(
    ("script", "warns"),
    [
        ("0i:read 0o:read", True),
        ("1i:write 0i:read 1o:write 0o:read", True),
        ("1i:write 1o:write 0i:read 0o:read", False),
    ],
)
def test_a_register_that_must_have_started_at_zero_gets_a_warning(check, script, warns):
    written = 1 if warns else 0
    lines = [
        f"{word[0]}\t:{'invoke' if word[1] == 'i' else 'ok'}\t:{word[3:]}\t{written if 'write' in word else 0}\n"
        for word in script.split()
    ]
    found, output = check("h --model register", {"h": "".join(lines)})
    assert (found, "--initial nil" in output) == (0, warns), output
