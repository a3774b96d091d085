"""Client libraries under test, from the first file to the verdict, on real servers."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from fencepost.scenario import ScenarioError, adapters, load
from tests.fencepost.typed_apart import fencepost
from tests.patience import STRETCHES

FIELD = adapters.SHIPPED.parent

ADAPTER = """
import nothing_that_is_installed_here

RELEASED = ["mylock==1.0"]

class Base:
    server = "redis"
    packages = RELEASED
    def acquire(self, key, lease_s, wait_s): ...

class Mine(Base):
    promises = {"lease": "renewed"}
    def release(self, lock): ...
    def held(self, lock): ...
"""

SCENARIO = """
library: {}
time_limit: 5s
workload: {{kind: worker, clients: 2, keys: 1, rate: 10/s, lease: 1s, hold: 10ms}}
"""


def written(folder: Path, library: str, adapter: str = ADAPTER) -> Path:
    (folder / "mine.py").write_text(adapter)
    (folder / "scenario.yaml").write_text(SCENARIO.format(library))
    return folder / "scenario.yaml"


@pytest.mark.parametrize("file", sorted(FIELD.glob("*.yaml")), ids=lambda file: file.stem)
def test_every_story_of_the_field_can_be_run(file: Path) -> None:
    found = load(file)
    assert found.name == file.stem
    assert found.library is not None


def test_an_adapter_is_read_and_not_run(tmp_path: Path) -> None:
    found = load(written(tmp_path, "mine:Mine"))
    assert (found.system, found.nodes, adapters.packages(found)) == ("redis", 1, ("mylock==1.0",))
    assert found.workload.asks == ("lost",)
    assert found.workload.reads == 0
    promises = adapters.promises(found)
    assert promises is not None
    assert (promises.lease, promises.tokens) == ("renewed", "none")
    assert load(written(tmp_path, "mine")).system == "redis"


@pytest.mark.parametrize(
    ("adapter", "checks"),
    [
        (ADAPTER, ["told", "answers", "timely"]),
        (ADAPTER.replace("def held", "def renew"), ["told", "answers", "timely"]),
        (ADAPTER.replace("def held", "def other"), ["answers", "timely"]),
        (ADAPTER.replace("def held", "def other").replace("Base:", "Base(Elsewhere):"), ["told", "answers", "timely"]),
        (ADAPTER + "    unpromised = ['answers', 'timely']", ["told"]),
    ],
    ids=["held", "renew", "neither", "inherited", "unpromised"],
)
def test_a_library_is_judged_only_by_what_it_can_say(tmp_path: Path, adapter: str, checks: list[str]) -> None:
    assert load(written(tmp_path, "mine:Mine", adapter)).checks == ("mutual-exclusion", "available", *checks, "errors")


def test_who_holds_a_lock_for_longer_than_its_lease_needs_one_that_is_renewed(tmp_path: Path) -> None:
    file = written(tmp_path, "mine:Mine")
    file.write_text(file.read_text().replace("hold: 10ms", "hold: 3s"))
    assert load(file).workload.hold_ms == (3000, 3000)
    (tmp_path / "mine.py").write_text(ADAPTER.replace('"renewed"', '"ends"'))
    with pytest.raises(ScenarioError, match="holds of up to 3s under a lease of 1s"):
        load(file)


def test_a_function_that_makes_a_lock_is_an_adapter(tmp_path: Path) -> None:
    text = """
import mylock

server = "etcd"
packages = ["mylock==1.0"]
promises = {"lease": "renewed"}


def make(server, key, lease_s):
    return mylock.Lock(key)
"""
    found = load(written(tmp_path, "mine:make", text))
    assert (found.system, adapters.packages(found)) == ("etcd", ("mylock==1.0",))
    promises = adapters.promises(found)
    assert promises is not None
    assert promises.lease == "renewed"


@pytest.mark.parametrize(
    ("library", "adapter", "told"),
    [
        ("yours:Lock", ADAPTER, "there is no yours.py"),
        ("mine", "def lock(server, key, lease_s): ...", "write mine:lock; expected an adapter"),
        ("mine:Yours", ADAPTER, "has no class Yours; its classes are Base, Mine"),
        ("mine:Base", ADAPTER, "Base in .* has no release"),
        ("mine:Mine", ADAPTER.replace('"renewed"', '"forever"'), "lease is 'forever'; expected one of ends"),
        ("mine:Mine", ADAPTER.replace('["mylock==1.0"]', "latest()"), "expected a literal"),
        ("mine:Mine", ADAPTER.replace("mylock==1.0", "--pre"), "not a pip option"),
        ("mine:Mine", ADAPTER + "    unpromised = ['mutual-exclusion']", "values from .'answers', 'timely'"),
        ("mine:Mine\nplace: sim", ADAPTER, "sim for a library"),
        ("mine:Mine\nnemesis: [{fault: client-kill, at: 1s, for: 1s}]", ADAPTER, "a client-kill without a target"),
    ],
)
def test_a_mistake_in_an_adapter_is_named(tmp_path: Path, library: str, adapter: str, told: str) -> None:
    with pytest.raises(ScenarioError, match=told):
        load(written(tmp_path, library, adapter))


@pytest.mark.parametrize("library", ["yours", "yours.yaml"])
def test_a_report_without_its_code_asks_for_that_and_lists_no_adapters(tmp_path: Path, library: str) -> None:
    with pytest.raises(ScenarioError, match="needs the code/ directory") as raised:
        load(written(tmp_path, library).rename(tmp_path / "repro.yaml"))
    assert "redis-py" not in str(raised.value)


@pytest.mark.live
@pytest.mark.slow
def test_two_holders_are_found_on_a_healthy_server_and_the_control_is_valid(tmp_path: Path) -> None:
    for stretch in STRETCHES:
        limit = ("--time-limit", f"{3 * stretch}s")
        broken = fencepost("run", FIELD / "sherlock-expire-none.yaml", *limit, "--json", cwd=tmp_path)
        if broken.returncode != 0 or json.loads(broken.stdout)["operations"]["ok"] > 30:
            break
    assert broken.returncode == 1, broken.stderr
    assert json.loads(broken.stdout)["claims"]["mutual-exclusion"]["verdict"] == "invalid"
    fine = fencepost("run", FIELD / "sherlock-expire-none-control.yaml", "--json", cwd=tmp_path)
    assert fine.returncode == 0, fine.stdout + fine.stderr


@pytest.mark.live
@pytest.mark.slow
def test_the_first_files_work_as_they_are_and_are_never_overwritten(tmp_path: Path) -> None:
    assert fencepost("new", "library", "my-lock", cwd=tmp_path).returncode == 0
    again = fencepost("new", "library", "my-lock", cwd=tmp_path)
    assert (again.returncode, "exist already" in again.stderr) == (254, True)
    tried = fencepost("try", "my_lock:MyLock", cwd=tmp_path)
    assert tried.returncode == 0, tried.stdout + tried.stderr
    assert "a second client that does not wait: is refused" in tried.stdout
    assert "ends after" in tried.stdout


@pytest.mark.live
@pytest.mark.slow
def test_a_pid_lock_sees_one_host_in_try_as_it_does_in_test(tmp_path: Path) -> None:
    adapter = Path(__file__).parents[1] / "locktest/subtle_locks/filelock_551.py"
    tried = fencepost("try", str(adapter), cwd=tmp_path)
    assert tried.returncode == 0, tried.stdout + tried.stderr


@pytest.mark.live
@pytest.mark.slow
def test_the_first_files_of_a_service_work_as_they_are(tmp_path: Path) -> None:
    assert fencepost("new", "system", "my-service", cwd=tmp_path).returncode == 0
    assert load(tmp_path / "my_service.yaml").nodes == 1
    tried = fencepost("try", "my_service_client", cwd=tmp_path)
    assert tried.returncode == 0, tried.stdout + tried.stderr


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("kind", "adapter"), [("library", "chaos/first"), ("system", "chaos/first_client")])
def test_the_first_files_pass_the_test_that_they_recommend(tmp_path: Path, kind: str, adapter: str) -> None:
    assert f"fencepost test {adapter}\n" in fencepost("new", kind, "first", "--folder", "chaos", cwd=tmp_path).stdout
    tested = fencepost("test", adapter, cwd=tmp_path)
    assert tested.returncode == 0, tested.stdout + tested.stderr


def test_links_of_clients_are_named_where_clients_have_some(tmp_path: Path) -> None:
    fault = "\nnemesis: [{fault: stall, cuts: [[n1, client-0]], at: 1s, for: 1s}]"
    assert load(written(tmp_path, f"mine:Mine{fault}")).nemesis[0].cuts == (("n1", "client-0"),)
    with pytest.raises(ScenarioError, match="no node client-7"):
        load(written(tmp_path, f"mine:Mine{fault.replace('client-0', 'client-7')}"))
    assert load(written(tmp_path, f"mine:Mine\nplace: docker{fault}")).nemesis[0].cuts == (("n1", "client-0"),)
