"""What `fencepost doctor` says of faults and scenarios that a machine can't do."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from cluster import places
from cluster.places import fuse_mount
from cluster.places.networks import privileges
from cluster.places.processes import vdso_clock
from fencepost.commands.maintenance import doctor, machine_capabilities
from fencepost.commands.maintenance.doctor import Check
from fencepost.commands.maintenance.machine_capabilities import failed_requirements, unsupported_faults, unusable_places
from fencepost.scenario import load
from tests.needed import needs

SCENARIOS = Path(__file__).parents[3] / "workloads" / "scenarios"


def test_where_everything_is_there_local_nodes_and_containers_suffer_all_faults() -> None:
    found = unsupported_faults([])
    assert found.keys() == set(places.names()) - {"existing"}
    assert "partition" not in {fault for faults in found.values() for fault in faults}
    if vdso_clock.supported():
        assert found["local"] == found["docker"] == {}


def test_what_is_missing_takes_the_faults_that_need_it_and_no_others() -> None:
    found = unsupported_faults(["proc mem", "libfaketime"])
    if vdso_clock.supported():
        assert found["local"] == found["docker"] == {"clock: wall": "proc mem"}
        assert unsupported_faults(["proc mem"])["local"] == {}, "libfaketime serves as well"
        assert found["ssh"].keys() == {"power-cut"}, "a host's memory is not this machine's"
    assert found["sim"].get("clock: wall") != "proc mem", "virtual time needs no memory of anybody"


def test_a_place_that_can_have_no_nodes_has_no_faults_either() -> None:
    assert unusable_places([]) == unusable_places(["fuse", "libfaketime"]) == {}
    assert unusable_places(["docker", "image", "paramiko"]) == {"docker": ("docker", "image"), "ssh": ("paramiko",)}
    assert unsupported_faults(["image"]).keys() == set(places.names()) - {"docker", "existing"}


def test_a_place_or_a_host_that_was_asked_for_decides_the_exit_code() -> None:
    def report(*checks: Check) -> doctor.Report:
        return doctor.Report(checks, {}, 0, {}, unusable_places([check.name for check in checks if not check.ok]))

    lacking, fine = Check("paramiko", False, "not installed", ""), Check("host", True, "h1: root", "")
    assert [report(lacking).able(place) for place in (None, "local", "ssh")] == [True, True, False]
    assert report(fine).able(None)
    assert not report(fine, Check("host", False, "h2 can't be reached", "")).able(None)


@needs(privileges.unsupported())
def test_nft_is_found_where_runs_find_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    assert doctor._nft().ok


def test_a_docker_user_is_told_how_to_share_the_faulty_disk(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "fuse.conf").write_text("#user_allow_other\n")
    monkeypatch.setattr(fuse_mount, "FUSE_CONFIGURATION", tmp_path / "fuse.conf")
    monkeypatch.setattr(fuse_mount, "unsupported", lambda: None)
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    check = doctor._volumes()
    assert not check.ok
    subprocess.run(check.remedy.replace("sudo ", ""), shell=True, check=True)
    assert fuse_mount.unsupported_for_volumes() is None


def test_every_name_is_that_of_a_check() -> None:
    named = {name for names in machine_capabilities.NEEDED_BY_PLACE.values() for name in names}
    named |= {name for names in machine_capabilities.NEEDED_BY_CAPABILITY.values() for name in names}
    assert named <= {look.__name__.removeprefix("_").replace("_", " ") for look in doctor.CHECKS} | {"proc mem"}


@pytest.mark.parametrize(("missing", "can"), [("proc mem", False), ("docker", True), ("fuse", True)])
def test_a_scenario_cannot_run_where_a_fault_of_it_cannot(missing: str, can: bool, tmp_path: Path) -> None:
    text = (
        "time_limit: 9s\nworkload: {kind: mutex, clients: 2, keys: 1, rate: 5/s, lease: 1s, hold: 5ms..9ms}\n"
        "nemesis: [{fault: clock, clock: wall, jump: +1m, target: one, at: 1s, for: 2s}]\n"
    )
    path = tmp_path / "wall.yaml"
    path.write_text(text)
    if not vdso_clock.supported():
        pytest.skip("clocks are turned on x86-64 and arm64 only")
    why = doctor._why_cannot_run(
        path, [Check(name, False, "it is away", "", "get it") for name in (missing, "libfaketime")]
    )
    assert why == (None if can else f"{missing}: it is away")


def test_a_shipped_scenario_that_is_simulated_needs_nothing() -> None:
    for path in sorted(SCENARIOS.glob("*.yaml")):
        scenario = load(path)
        if scenario.place == "sim":
            assert (
                failed_requirements(scenario, ["docker", "fuse", "image", "libfaketime", "paramiko", "proc mem"])
                == set()
            )
