"""Every command in the manual runs as written in an empty directory, and those of the README in a clone.

Commands are in `sh` blocks. A block with a condition (`sh on hosts`) needs something that a test lacks, so it is only
parsed. The tutorial's chapters share one directory.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from typer.core import TyperGroup
from typer.exceptions import TyperException

from cluster.node import cli as lockd
from fencepost.commands import app
from tests.compatibility.interface import command_line
from tests.docs.markdown import DOCS, ROOT, Block, all_blocks, is_generated
from tests.fencepost.commands.installations import wheel
from tests.fencepost.typed import fencepost

MANUAL = sorted(DOCS.rglob("*.md"))
OUTSIDE_THE_MANUAL = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", ROOT / "CHANGELOG.md"]
PAGES = [*OUTSIDE_THE_MANUAL, *MANUAL]
COMMANDS = [block for page in PAGES for block in all_blocks(page) if block.info.split()[:1] == ["sh"]]
#: These also run in `make test`; the others take minutes.
QUICK = {"check.md", "logs.md"}
CHAPTERS = [DOCS / "start" / f"tutorial-{name}.md" for name in ("service", "story", "scenario", "audit")]

OTHER_PROGRAMS = {
    "cp",
    "dask",
    "docker",
    "echo",
    "env",
    "export",
    "git",
    "pip",
    "pipx",
    "sed",
    "ssh",
    "ssh-copy-id",
    "ssh-keygen",
    "uv",
}
#: Options that name a file which a later command may read.
WRITES = {"--out", "--certificate", "-f", ">"}


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    return tmp_path


def prepare(page: Path) -> None:
    """Write the files that the page tells its reader to save."""
    if page not in MANUAL:
        Path(".venv").symlink_to(Path(sys.executable).parents[1])
    for block in all_blocks(page):
        if block.info == "yaml hosts":
            Path("lab.yaml").write_text(block.text)
        elif name := re.match(r"(?:name|suite): (\S+)$", block.text, re.MULTILINE):
            Path(f"{name[1]}.yaml").write_text(block.text)


def understand(line: str) -> None:
    """Raise if the command would be refused."""
    words = shlex.split(line, comments=True)
    if words[:3] == ["git", "bisect", "run"]:
        words = words[3:]
    match words:
        case [".venv/bin/fencepost" | "fencepost", *rest]:
            parse(command_line(app), rest)
        case ["lockd", *rest]:
            parse(command_line(lockd.app), rest)
        case ["make", target, *_]:
            assert re.search(rf"^{target}:", (ROOT / "Makefile").read_text(), re.MULTILINE)
        case [program, *_]:
            assert program in OTHER_PROGRAMS
    for option, value in pairwise(words):
        if option in WRITES:
            Path(value).parent.mkdir(parents=True, exist_ok=True)
            Path(value).touch()


def parse(command: Any, words: list[str]) -> None:
    """Parse the words down to the last subcommand, without running it."""
    context = command.make_context(command.name, list(words))
    rest = [*context._protected_args, *context.args]
    if isinstance(command, TyperGroup) and (rest or not command.invoke_without_command):
        _, chosen, rest = command.resolve_command(context, rest)
        assert chosen is not None
        parse(chosen, rest)


@pytest.mark.parametrize("page", sorted({block.file for block in COMMANDS}), ids=lambda page: page.stem)
def test_every_command_is_understood(page: Path) -> None:
    prepare(page)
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
    """Indented commands would escape these tests."""
    for page in PAGES:
        for line in page.read_text(encoding="utf-8").splitlines():
            assert not re.match(r" {4}(\$ |\.venv/|fencepost |lockd |make |python -m )", line), f"{page.name}: {line}"


def commands_in(block: Block) -> Iterator[str]:
    """Yield the block's runnable commands, with shorter searches."""
    for line in block.text.splitlines() if block.info == "sh" else ():
        if line and not line.startswith("make "):
            yield line if line.startswith("fencepost test ") else re.sub(r"--for \w+", "--for 20s", line)


def runnable(page: Path) -> list[str]:
    return [line for block in all_blocks(page) for line in commands_in(block)]


def save(block: Block) -> None:
    """Write a `LANGUAGE FILE` block. A later one replaces the end of the file, from the line that it starts with."""
    file = Path(block.info.split()[1])
    kept = file.read_text()[: file.read_text().index(block.text.partition("\n")[0])] if file.exists() else ""
    file.write_text(kept + block.text)


def exit_codes(line: str) -> set[int]:
    if stated := re.search(r"# exits with (\d+)", line):
        return {int(stated[1])}
    return {0, 1} if re.match(r"(env \S+ )?\S*fencepost (?!audit|try|new|validate)", line) else {0}


def marks(page: Path) -> list[pytest.MarkDecorator]:
    slow = [] if page.name in QUICK else [pytest.mark.slow]
    is_tutorial = page.name.startswith(("tutorial-", "README"))
    slow.append(pytest.mark.release if is_tutorial else pytest.mark.exhaustive)
    texts = [*runnable(page), *(block.text for block in all_blocks(page) if block.info == "yaml")]
    in_docker = any(re.search("--place docker|place: docker|new service|image build", text) for text in texts)
    return [*slow, pytest.mark.containers] if in_docker else slow


@pytest.mark.live
@pytest.mark.parametrize(
    "page",
    [pytest.param(page, id=page.stem, marks=marks(page)) for page in PAGES if runnable(page) and page not in CHAPTERS],
)
@pytest.mark.timeout(1800)
def test_every_command_runs(page: Path) -> None:
    follow(page)


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.containers
@pytest.mark.timeout(1800)
def test_the_chapters_run_in_order(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """They use a wheel of the last commit, which shows that it has all the files that they need."""
    monkeypatch.setenv("PATH", str(wheel(tmp_path_factory.mktemp("installed"))), prepend=":")
    monkeypatch.delenv("PYTHONPATH", raising=False)
    for chapter in CHAPTERS:
        follow(chapter)


def follow(page: Path) -> None:
    """Run the page's commands. Many show a violation, but none may end without a verdict or test too little."""
    prepare(page)
    for block in all_blocks(page):
        if re.fullmatch(r"python \w+\.py|dockerfile Dockerfile", block.info):
            save(block)
        for line in commands_in(block):
            done = subprocess.run(line, shell=True, capture_output=True, text=True, check=False)
            print(f"$ {line}\n{done.stdout}{done.stderr}[{done.returncode}]")
            assert done.returncode in exit_codes(line), line
            assert "Traceback" not in done.stderr, line


def test_text_wraps_at_120_columns() -> None:
    """Tables and blocks may be wider."""
    for page in PAGES:
        if not is_generated(page):
            text = re.sub(r"(?ms)^```.*?^```$", "", page.read_text(encoding="utf-8"))
            assert not re.findall(r"^(?!\|| {4}).{121,}$", text, re.MULTILINE), page.name


def links(page: Path) -> set[Path]:
    return {page.parent / target for target in re.findall(r"\]\(([\w./-]+)[#)]", page.read_text(encoding="utf-8"))}


def test_the_readme_shows_its_scenario_as_it_is_stored() -> None:
    shown = [block.text for block in all_blocks(ROOT / "README.md") if block.info.startswith("yaml")]
    assert shown == [(ROOT / "workloads/stories/split-brain.yaml").read_text(encoding="utf-8")]


def test_the_index_links_every_page() -> None:
    assert links(DOCS / "index.md") == set(MANUAL) - {DOCS / "index.md"}


def test_links_outside_the_manual_lead_somewhere() -> None:
    """MkDocs checks those inside it."""
    assert not [target for page in OUTSIDE_THE_MANUAL for target in links(page) if not target.exists()]


def test_the_manual_assumes_no_clone() -> None:
    for page in MANUAL:
        if page.parent != DOCS and page.name != "architecture.md" and not is_generated(page):
            assert not re.findall(r"\.venv/|docs/examples|workloads/|fencepost\[", page.read_text("utf-8")), page.name


def test_names_in_sentences_are_those_of_commands() -> None:
    known = set(command_line(app).commands)
    for page in PAGES:
        assert set(re.findall(r"`fencepost ([a-z]+)", page.read_text(encoding="utf-8"))) <= known


def test_the_docs_command_lists_and_shows_every_page() -> None:
    listed = re.findall(r"^  (\S+)", fencepost("docs").stdout, re.MULTILINE)
    assert sorted(listed) == sorted({page.stem for page in MANUAL}), "names must be unique over all sections"
    for name in ("faults", "docs/faults.md", "../reference/faults.md#targets"):
        assert fencepost("docs", name).stdout.startswith("# Faults\n")


def test_the_docs_command_shows_one_section() -> None:
    shown = fencepost("docs", "faults#link-faults").stdout
    assert re.findall("(?m)^##? .*", shown) == ["## Link faults"]
    assert "### partition" in shown


def test_released_and_printed_page_names_exist() -> None:
    released = """architecture audits checker ci clusters faults figures findings glossary histories index install
        libraries lockd logs mistakes places programs pytest python reproduce scenarios servers simulation ssh suites
        systems test triggers tutorial-library tutorial-scenario tutorial-service tutorial-story violations watch"""
    names = set(released.split())
    for package in ("checker", "cluster", "fencepost", "nemesis", "workloads"):
        for file in (*(ROOT / package).rglob("*.py"), *(ROOT / package).rglob("*.txt")):
            names.update(re.findall(r"fencepost docs '?([a-z][a-z-]+)", file.read_text(encoding="utf-8")))
    assert names <= {page.stem for page in MANUAL}


@pytest.mark.parametrize("pages", ["start/tutorial-*.md", "guides/*.md"])
def test_each_tutorial_and_guide_can_be_read_in_one_sitting(pages: str) -> None:
    """Shorten a page by leaving out a topic, or by moving it to the reference, which has no limit."""
    words = {page.name: len(page.read_text(encoding="utf-8").split()) for page in DOCS.glob(pages)}
    assert max(words.values()) <= 600, words


def test_copying_the_examples_keeps_the_readers_changes() -> None:
    Path("locks.yaml").write_text("mine")
    assert "kept locks.yaml\n" in fencepost("docs", "--examples", ".").stdout
    assert Path("locks.yaml").read_text() == "mine"
    assert Path("app.log").read_text() == (DOCS / "examples" / "app.log").read_text()
    assert "cannot write" in fencepost("docs", "--examples", "app.log").stderr
