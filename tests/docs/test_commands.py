"""Each command in the pages runs as it stands, from the repository's folder after `make demo`.

Blocks `sh` hold commands. With more words behind (`sh on hosts`) they need machines or terminals that a test has not,
so only their programs, options and files are looked at.
"""

from __future__ import annotations

import importlib.util
import re
import shlex
import subprocess
import sys
import tomllib
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from typer.core import TyperGroup
from typer.exceptions import TyperException

from cluster.node import cli as lockd
from fencepost.commands import app
from tests.compatibility.interface import command_line
from tests.docs.markdown import DOCS, ROOT, all_blocks, blocks

PAGES = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *sorted(DOCS.rglob("*.md"))]
COMMANDS = [block for page in PAGES for block in all_blocks(page) if block.info.split()[:1] == ["sh"]]
#: Run in `make test` as well; all others take minutes.
QUICK = {"histories.md", "logs.md", "watch.md"}

#: Programs that are no part of the project, and what a shell does itself.
ELSEWHERE = {"env", "export", "git", "ssh", "ssh-copy-id"}
#: What a command writes, and a later one may read.
WRITES = {"--out", "--certificate"}
#: The worst that a command may say: no violation, verdict or coverage is a mistake of the page.
RAN = {0, 1, 2, 3}


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """As a clone of the repository after `make demo`, but for what it holds of this one's runs."""
    for entry in ROOT.iterdir():
        if entry.name not in {".venv", "store", "build"}:
            (tmp_path / entry.name).symlink_to(entry)
    (tmp_path / ".venv").symlink_to(Path(sys.executable).parents[1])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    return tmp_path


def save_files(page: Path) -> None:
    """Files that the page has the reader write, by the names that they have there."""
    for block in all_blocks(page):
        if name := re.match(r"(?:name|suite): (\S+)$", block.text, re.MULTILINE):
            Path(f"{name[1]}.yaml").write_text(block.text)
        elif block.info == "yaml hosts":
            Path("lab.yaml").write_text(block.text)


def understand(line: str) -> None:
    """Raises where the command would be refused."""
    words = shlex.split(line, comments=True)
    if words[:3] == ["git", "bisect", "run"]:
        words = words[3:]
    match words:
        case [".venv/bin/fencepost" | "fencepost", *rest]:
            parse(command_line(app), rest)
        case [".venv/bin/lockd", *rest]:
            parse(command_line(lockd.app), rest)
        case [".venv/bin/python", "-m", module, *_]:
            assert importlib.util.find_spec(module) is not None
        case [".venv/bin/pip", "install", package]:
            extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
            assert package in {f"fencepost[{extra}]" for extra in extras}
        case ["make", target]:
            assert re.search(rf"^{target}:", (ROOT / "Makefile").read_text(), re.MULTILINE)
        case [program, *_] if program.startswith(".venv/bin/"):
            assert Path(program).exists()
        case [program, *_]:
            assert program in ELSEWHERE
    for option, value in pairwise(words):
        if option in WRITES:
            Path(value).parent.mkdir(parents=True, exist_ok=True)
            Path(value).touch()


def parse(command: Any, words: list[str]) -> None:
    """As the command line does, down to the last subcommand, without doing anything."""
    context = command.make_context(command.name, list(words))
    rest = [*context._protected_args, *context.args]
    if isinstance(command, TyperGroup) and (rest or not command.invoke_without_command):
        _, chosen, rest = command.resolve_command(context, rest)
        assert chosen is not None
        parse(chosen, rest)


@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize("page", sorted({block.file for block in COMMANDS}), ids=lambda page: page.stem)
def test_every_command_is_understood(page: Path) -> None:
    save_files(page)
    run = Path("store/latest")
    run.mkdir(parents=True)
    (run / "repro.yaml").touch()
    for block in COMMANDS:
        if block.file == page:
            for line in filter(None, block.text.splitlines()):
                try:
                    understand(line)
                except (TyperException, AssertionError) as problem:
                    pytest.fail(f"{block}: {line}: {getattr(problem, 'message', problem)}", pytrace=False)


def test_commands_stand_in_blocks_of_their_own() -> None:
    """Where they are looked at."""
    for page in PAGES:
        for line in page.read_text(encoding="utf-8").splitlines():
            assert not re.match(r" {4}(\$ |\.venv/|fencepost |lockd |make |python -m )", line), f"{page.name}: {line}"


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, id=page.stem, marks=() if page.name in QUICK else pytest.mark.slow)
        for page in PAGES
        if blocks(page, "sh")
    ],
)
@pytest.mark.timeout(1800)
def test_every_command_runs(page: Path, folder: Path) -> None:
    """As it stands, but for how long it searches."""
    save_files(page)
    first = ".venv/bin/fencepost run workloads/scenarios/waiter-queues.yaml --place sim"
    lines = [first, *(line for block in blocks(page, "sh") for line in block.text.splitlines() if line)]
    for line in lines:
        if not line.startswith(("make ", "git ")):
            shorter = re.sub(r"--for \w+", "--for 20s", line).replace("--histories 10000", "--histories 100")
            done = subprocess.run(shorter, shell=True, cwd=folder, capture_output=True, text=True, check=False)
            assert done.returncode in RAN, f"{line}\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}"


def test_text_wraps_at_120_columns() -> None:
    """Tables and blocks, also those that are indented, are as wide as they have to be."""
    for page in PAGES:
        if page.name != "findings.md":  # which `fencepost field` writes
            text = re.sub(r"(?ms)^```.*?^```$", "", page.read_text(encoding="utf-8"))
            assert not re.findall(r"^(?!\|| {4}).{121,}$", text, re.MULTILINE), page.name


def test_the_readme_names_every_page() -> None:
    named = set(re.findall(r"`docs/(?:[a-z]+/)?([a-z-]+\.md)`", (ROOT / "README.md").read_text(encoding="utf-8")))
    assert named == {page.name for page in DOCS.rglob("*.md")}


def test_names_in_sentences_are_those_of_commands() -> None:
    known = set(command_line(app).commands)
    for page in PAGES:
        assert set(re.findall(r"`fencepost ([a-z]+)", page.read_text(encoding="utf-8"))) <= known
