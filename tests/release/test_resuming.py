"""The real command, on a project of three tests."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

FILES = {
    ".gitignore": "build\nran\n__pycache__\n",
    "Makefile": f"lint:\n\ttest ! -e untidy\ntest:\n\t{sys.executable} -m pytest --dist loadgroup $(OPTIONS)\n",
    "pyproject.toml": """
project.version = "1"
tool.pytest.ini_options.addopts = "-p xdist.plugin -p tests.cpu_times -p tests.release.selection"
""",
    "test_it.py": """
import os, pytest

@pytest.mark.xdist_group("group")
@pytest.mark.parametrize("name", ["sound", "fragile", pytest.param("late", marks=pytest.mark.slow)])
def test_it(name):
    with open("ran", "a") as file:
        print(name, file=file)
    assert not os.path.exists(name)
""",
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)
    for command in ("init", "add .", "-c user.name=test -c user.email=test@example.org commit -m Start"):
        subprocess.run(["git", *command.split()], check=True, capture_output=True)


def release(*parts):
    """Return the exit code, the verdict, and the tests that ran."""
    Path("ran").write_text("")
    env = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "tests.release", *parts]
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr)
    return done.returncode, done.stdout.splitlines()[-1].partition(":")[0], Path("ran").read_text().split()


def test_it_carries_on_resumes_at_the_failure_and_then_repeats_what_passed_on_other_code():
    parts, every_test = ("lint", "quick", "matrices"), ["sound", "fragile", "late"]
    Path("fragile").touch()
    assert release(*parts) == (1, "FAILED", every_test)
    Path("fragile").unlink()
    assert release(*parts) == (0, "PASSED IN PIECES", ["fragile"])
    assert release(*parts) == (0, "PASSED", every_test)
    assert release(*parts) == (0, "PASSED", [])
    assert json.loads(Path("build/release/quick.json").read_text())["cpu_s"] > 0


@pytest.mark.parametrize(
    ("part", "file", "text"),
    [
        ("lint", "untidy", ""),
        ("servers", "a part without tests", ""),
        ("matrices", "test_stale.py", "import gone"),
        ("matrices", "conftest.py", "import os\ndef pytest_runtest_call(): os._exit(0)"),
        ("matrices", "conftest.py", "import pytest\ndef pytest_runtest_setup(): pytest.skip()"),
    ],
)
def test_missing_evidence_is_no_pass(part, file, text):
    Path(file).write_text(text)
    assert release(part)[:2] == (1, "FAILED")
