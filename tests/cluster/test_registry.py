from __future__ import annotations

import importlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster import places, registry, systems
from cluster.libraries import adapter_metadata, clients
from cluster.places.local import LocalPlace
from cluster.registry import UnknownNameError
from cluster.systems.lockd import Lockd
from tests.cluster.standin import Standin


def test_built_in_names_are_found() -> None:
    assert isinstance(systems.create("lockd"), Lockd)
    assert places.load("local") is LocalPlace
    assert {"lockd", "redis", "etcd"} <= set(systems.names())
    assert "local" in places.names()


def test_a_module_of_the_users_own_is_found() -> None:
    assert isinstance(systems.create("tests.cluster.standin:Standin"), Standin)


@pytest.mark.parametrize(
    ("name", "says"),
    [
        ("etdc", "unknown system 'etdc': expected lockd"),
        ("nowhere.at_all:Thing", "there is no module nowhere; it has to be in the scenario's folder, in the current"),
        ("tests.cluster.nowhere:Thing", "there is no module tests.cluster.nowhere; it has to be in the scenario's"),
        ("tests.cluster.standin:Thing", "module tests.cluster.standin has no Thing"),
        ("tests.cluster.standin:ask", "can't be instantiated with no arguments"),
        (":Thing", "unknown system"),
    ],
)
def test_what_cannot_be_found_is_said(name: str, says: str) -> None:
    with pytest.raises(UnknownNameError, match=says):
        systems.create(name)


def test_a_mutant_that_there_is_not_is_said() -> None:
    with pytest.raises(UnknownNameError, match="unknown mutant 'upside-down'"):
        systems.create("lockd", mutant="upside-down")
    with pytest.raises(UnknownNameError, match="can't be instantiated with mutant="):
        systems.create("tests.cluster.standin:Standin", mutant="any")


def test_what_is_no_place_is_refused() -> None:
    with pytest.raises(UnknownNameError, match="is invalid"):
        places.load("tests.cluster.standin:Standin")


def test_node_names() -> None:
    assert places.node_names(3) == ("n1", "n2", "n3")


@pytest.fixture
def path(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Where Python looks for modules, and which it has loaded, is as before when a test is over."""
    monkeypatch.setattr(sys, "path", [*sys.path])
    loaded = set(sys.modules)
    yield
    for name in set(sys.modules) - loaded:
        del sys.modules[name]


@pytest.mark.usefixtures("path")
def test_modules_are_found_where_they_are_looked_for_and_hide_nothing(tmp_path: Path) -> None:
    (tmp_path / "cluster.py").write_text("raise SystemExit('ours is hidden')")
    (tmp_path / "registry_test_locks.py").write_text("class Locks: tokens_span_keys = True")
    registry.extend_import_path(tmp_path)
    assert systems.create("registry_test_locks:Locks").tokens_span_keys
    assert registry.home("registry_test_locks") == tmp_path.resolve()
    assert isinstance(systems.create("lockd"), Lockd)


@pytest.mark.usefixtures("path")
def test_a_module_that_needs_another_one_says_which(tmp_path: Path) -> None:
    (tmp_path / "registry_test_needy.py").write_text("import nowhere_to_be_found")
    registry.extend_import_path(tmp_path)
    with pytest.raises(UnknownNameError, match="module registry_test_needy needs nowhere_to_be_found"):
        systems.create("registry_test_needy:Locks")


@pytest.mark.usefixtures("path")
def test_a_module_that_is_hidden_by_one_of_the_same_name_is_told(tmp_path: Path) -> None:
    for name in ("one", "two", "three"):
        (tmp_path / name).mkdir()
        registry.extend_import_path(tmp_path / name)
    for name in ("one", "two"):
        (tmp_path / name / "registry_test_twin.py").write_text("class Locks: pass")
    systems.create("registry_test_twin:Locks")
    assert registry.hidden("registry_test_twin:Locks", tmp_path / "one") is None
    assert registry.hidden("registry_test_twin:Locks", tmp_path / "three") is None
    assert registry.hidden("registry_test_twin:Locks", tmp_path / "two") == tmp_path / "two" / "registry_test_twin.py"


@pytest.mark.usefixtures("path")
def test_a_module_and_its_helper_win_over_installed_packages_which_stay_usable(tmp_path: Path) -> None:
    (tmp_path / "yaml.py").write_text("import psutil, yaml\nclass Locks: uses = psutil.OWN, yaml.safe_load('1')")
    (tmp_path / "psutil.py").write_text("OWN = 'helper'")
    registry.extend_import_path(tmp_path)
    assert registry.resolve("system", {}, "yaml:Locks").uses == ("helper", 1)
    assert registry.home("yaml") == tmp_path.resolve()
    assert hasattr(importlib.import_module("yaml"), "safe_load")
    assert hasattr(importlib.import_module("psutil"), "Process")


@pytest.mark.parametrize(("packages", "local"), [([], True), (["psutil"], False)])
def test_a_client_prefers_the_module_beside_its_adapter_to_an_undeclared_package(
    packages: list[str], local: bool, tmp_path: Path
) -> None:
    (tmp_path / "mine.py").write_text(
        f"import psutil, yaml\npackages = {packages}\n"
        "def lock(server, key, lease_s): return hasattr(psutil, 'OWN'), hasattr(yaml, 'safe_load')"
    )
    (tmp_path / "psutil.py").write_text("OWN = True")
    (tmp_path / "yaml.py").write_text("import yaml  # another adapter, named after its library")
    adapter = adapter_metadata.find("mine:lock", [tmp_path])
    arguments = [
        str(tmp_path),
        str(adapter.file),
        "mine",
        "lock",
        *clients.preferred_modules(adapter, Path(sys.executable)),
    ]
    load = f"import runpy; print(runpy.run_path({str(clients.DRIVER)!r})['load_adapter'](*{arguments})(0, 0, 0))"
    assert subprocess.check_output([sys.executable, "-c", load], text=True).strip() == str((local, True))
