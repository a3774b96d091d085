"""An adapter may inherit from other files of its project, and each command reports an adapter's own mistake."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.registry import UnknownNameError
from fencepost.basics.exits import UserError
from fencepost.commands.adapter_options import adapter_scenario, scenario_or_adapter
from fencepost.scenario import adapters, shipped
from fencepost.scenario.lock_test import LockTestSpec

BASE = """
SERVER = "etcd"
class Base:
    server = SERVER
    packages = ["old"]
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
    def token(self, lock): ...
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("locks").mkdir()
    Path("locks/__init__.py").write_text("from .core import Base")
    Path("locks/core.py").write_text(BASE)
    Path("base.py").write_text(BASE)


def find(source, name="own"):
    Path("own.py").write_text(source)
    return adapters.find(name, None)


@pytest.mark.parametrize(
    ("statement", "base"),
    [
        ("import base", "base.Base"),
        ("import locks.core", "locks.core.Base"),
        ("import locks.core as c", "c.Base"),
        ("from base import Base as Own", "Own"),
        ("from base import *", "Base"),
        ("from locks import Base", "Base[str]"),
        ("from locks import core", "core.Base"),
    ],
)
def test_methods_and_attributes_are_inherited(statement, base):
    found = find(f"{statement}\nclass Failed(Exception): ...\nclass Own({base}):\n packages = ['new']")
    assert (found.class_name, found.server, found.packages) == ("Own", "etcd", ("new",))
    assert found.can == {"acquire", "release", "token"}
    assert not found.may_have_more


def test_a_change_of_the_base_is_seen():
    source = "import base\nclass Own(base.Base): ..."
    find(source)
    Path("base.py").write_text(BASE.replace("etcd", "redis"))
    assert find(source).server == "redis"


def test_a_shared_base_comes_last():
    source = "from base import Base\nclass A(Base): ...\nclass B(Base): server = 'nats'\nclass C(A, B): ..."
    assert find(source, "own:C").server == "nats"


def test_a_class_with_its_own_methods_is_preferred():
    assert find("import base\nclass Tuned(base.Base): ...\nclass Own:\n def lock(self): ...").class_name == "Own"


@pytest.mark.parametrize("module", ["installed", "own", "circular"])
def test_a_class_with_an_unreadable_base_must_be_named(module):
    Path("circular.py").write_text("import own\nclass Base(own.Own): ...")
    source = f"import {module}\nclass Own({module}.Base): ..."
    with pytest.raises(UnknownNameError, match=":Own"):
        find(source)
    assert find(source, "own:Own").may_have_more


@pytest.mark.parametrize(
    ("name", "file", "text"),
    [
        ("own", "own.py", "class Own: ..."),
        ("own", "own.py", "class Own("),
        ("locks/own", "locks/own.py", BASE.replace('"etcd"', "choose()")),
        ("own:Other", "own.py", BASE),
        ("absent:Base", "own.py", BASE),
        ("own", "own.yaml", "{server: redis, comand: x}"),
        ("own.yaml", "own.yaml", "{server: redis, comand: x}"),
        ("own.yaml:fast", "own.yaml", "{server: redis, command: x}"),
    ],
)
def test_fuzz_gives_the_reason_that_test_gives(name, file, text):
    Path(file).write_text(text)
    with pytest.raises(UserError) as of_test:
        adapter_scenario(name, LockTestSpec(), None, None)
    with pytest.raises(UserError) as of_fuzz:
        scenario_or_adapter(Path(name), None)
    assert str(of_fuzz.value) == str(of_test.value)


def test_a_command_that_needs_a_scenario_names_the_adapters_file():
    with pytest.raises(UserError, match=r"base\.py"):
        shipped.find(Path("base"))
