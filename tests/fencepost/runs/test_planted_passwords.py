"""Plants a password wherever text enters a run, and searches every byte that is stored or printed."""

from __future__ import annotations

import gzip
import json
import re
import zipfile
from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess

import pytest
import yaml

from cluster import redaction
from fencepost import scenario
from fencepost.basics import atomic_files, masked_output, secret_files
from fencepost.runs.provenance import stored_secrets
from fencepost.scenario import adapters
from tests.fencepost import everyones_lock, typed
from tests.needed import needs_program

#: The keys differ only in their passwords. Were they merged, both clients would hold one lock.
STEPS = """
# On redis://app:Cnry1comment@db
workload:
  steps:
    - {id: a, client: 0, do: acquire, key: "redis://app:Cnry2key@db/0"}
    - {id: b, after: a, client: 1, do: acquire, key: "redis://app:Cnry3key@db/0"}
    - {id: c, after: b, client: 2, do: acquire, key: "redis://app:Cnry2key@db/0"}
    - {after: c, client: 1, do: release}
"""
#: A file with a literal password is withheld, so these put theirs together at run time.
SERVER = """
from cluster.systems.base import Launch
from cluster.systems.redis import Redis

SCRIPT = 'printf "using postgres://app:Cn"; sleep 0.1; echo "ry4log@db"; echo "started: $0 $*"; shift 2; exec "$@"'


class Talkative(Redis):
    def launch(self, node):
        redis = super().launch(node)
        return Launch(["sh", "-c", SCRIPT, "server", "--password", "Cn" + "ry5command", *redis.argv], redis.env)
"""
ADAPTER = """
import calls


class Lock:
    server = "talkative:Talkative"

    def __init__(self, server):
        print("host=db password=%s" % "Cn" + "ry6client", end="", flush=True)

    def acquire(self, key, lease_s, wait_s):
        return calls.take(key)

    def release(self, key):
        raise RuntimeError("lost <%s> in postgres://app:%s@db/x" % (key, "Cn" + 'ry7raised&"x%2F'))
"""
CALLS = """
def take(key):
    return key or "redis://app:Cnry8source@cache Cnry9neighbour"


def production():
    return "Cnry10unrun"
"""
REPORTS = ("--junit", "junit.xml", "--markdown", "summary.md")


def _contents(file: Path) -> Iterator[bytes]:
    yield file.name.encode()
    yield (content := file.read_bytes())
    if content.startswith(b"\x1f\x8b"):
        yield gzip.decompress(content)
    elif content.startswith(b"PK\x03\x04"):
        with zipfile.ZipFile(file) as archive:
            yield from map(archive.read, archive.namelist())


def leaks(output: Path, *commands: CompletedProcess[str]) -> dict[str, set[bytes]]:
    places = {str(file): b"\n".join(_contents(file)) for file in output.rglob("*") if file.is_file()}
    places["printed"] = "".join(done.stdout + done.stderr for done in commands).encode()
    return {name: found for name, data in places.items() if (found := set(re.findall(rb"Cnry\d+[a-z]*", data)))}


@pytest.fixture
def output(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(redaction, "_spellings", ())
    (tmp_path / "output").mkdir()
    return tmp_path / "output"


def test_keys_that_differ_in_a_password_stay_distinct_and_replay(output: Path) -> None:
    (output.parent / "s.yaml").write_text(f"name: keys\nplace: sim\nnodes: 1\ncoverage: {{}}\n{STEPS}")
    run = typed.fencepost("run", "../s.yaml", "-v", cwd=output)
    stored = output / "store/latest"
    assert json.loads((stored / "results.json").read_text())["verdict"] == "valid", run.stdout
    events = map(json.loads, (stored / "history.jsonl").read_text().splitlines())
    keys = {event["key"] for event in events if "***" in event.get("key", "")}
    assert len(keys) == 2
    assert {step.key for step in scenario.read(stored / "repro.yaml").workload.steps} - {None} == keys
    checked = typed.fencepost("check", "store/latest", "--json", cwd=output)
    assert checked.returncode == run.returncode
    assert leaks(output, run, checked, typed.fencepost("runs", cwd=output)) == {}


def _plant(folder: Path) -> None:
    for name, text in {"talkative.py": SERVER, "dsn_lock.py": ADAPTER, "calls.py": CALLS}.items():
        (folder / name).write_text(text)


@pytest.mark.live
@needs_program("redis-server")
def test_a_suite_discloses_no_password(output: Path) -> None:
    _plant(output.parent)
    (output.parent / "s.yaml").write_text(f"name: planted\nlibrary: dsn_lock\n{STEPS}")
    done = everyones_lock.fencepost("suite", "../s.yaml", "-v", *REPORTS, "--summary", "summary.json", cwd=output)
    assert done.returncode == 1, done.stdout + done.stderr
    assert leaks(output, done, typed.fencepost("runs", cwd=output), typed.fencepost("findings", cwd=output)) == {}
    assert stored_secrets.search([output]).found == []
    (run,) = output.glob("store/planted/*")
    for name, masked in {
        "history.jsonl": "in postgres://app:***@db/x",
        "nodes/n1/node.log": "using postgres://app:***@db\nstarted: server --password *** ",
        "clients/client-0.log": "password=***",
    }.items():
        assert masked in (run / name).read_text()
    assert sorted(file.name for file in run.glob("code/*/*.py")) == ["dsn_lock.py", "talkative.py"]


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
def test_a_lock_test_discloses_no_password(output: Path) -> None:
    _plant(output.parent)
    options = ("-k", "release", "--for", "30s", "-v", "--html", "report.html", *REPORTS)
    done = everyones_lock.fencepost("test", "../dsn_lock.py", *options, cwd=output)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "calls.py" in (output / "report.html").read_text()
    assert leaks(output, done) == {}
    assert stored_secrets.search([output]).found == []


def test_any_output_is_masked_and_keeps_its_syntax(output: Path, capsys: pytest.CaptureFixture[str]) -> None:
    document = {"command": "serve --password Cnry1a", "password": "Cnry2bcd", "url": "amqp://guest:guest@mq"}
    atomic_files.write_json(output / "new.json", document)
    atomic_files.write_text(output / "new.txt", str(document))
    atomic_files.write_text(output / "new.yaml", yaml.safe_dump({**document, "command": "serve --password Cnry1abc"}))
    with masked_output.standard_streams():
        print(document)
    assert leaks(output, CompletedProcess([], 0, *capsys.readouterr())) == {}
    masked = {"command": "serve --password ***", "password": "***", "url": "amqp://guest:***@mq"}
    assert json.loads((output / "new.json").read_text()) == masked
    assert yaml.safe_load((output / "new.yaml").read_text()) == masked | {"url": document["url"]}


def test_no_shipped_adapter_is_withheld(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redaction, "_spellings", ())
    assert [file.name for file in adapters.SHIPPED.glob("*.py") if not secret_files.is_quotable(file)] == []
