"""Runs `mechanisms.py` on arm64 with cgroup v2. EMULATED_TESTS selects among its tests, as `-k` does."""

import os
import shutil

import pytest

from tests.emulated import machine
from tests.needed import needs


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.timeout(3600)
@needs(None if shutil.which("qemu-system-aarch64") else "there is no emulator: see tests/emulated/needs")
@needs(None if os.geteuid() == 0 else "it needs root to build the machine's file system")
@pytest.mark.exhaustive
def test_each_fault_takes_effect_and_heals(tmp_path):
    options = ["--noconftest", "--tb=short", "--color=no", "-vrP", "-k", os.environ.get("EMULATED_TESTS", "")]
    options += ["-p", "tests.emulated.early_failures", "-o", "asyncio_default_fixture_loop_scope=module"]
    console = machine.run(["python3", "-m", "pytest", *options, "tests/emulated/mechanisms.py"], tmp_path)
    print(console)
    assert "the command exited with 0" in console
