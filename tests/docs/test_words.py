"""The manual and the help use one word for each thing, and none of Python's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from cluster.node import cli as lockd
from fencepost.commands import app
from tests.compatibility.interface import command_line
from tests.docs.markdown import DOCS

#: By retired word: what to write instead. Released names keep their spelling, in backticks.
RETIRED = {
    r"(?<!no such )findings?(?! the leader)": "bug, or violation",
    r"(?:a|the|each|its|which|same) claims?": "check",
    r"fuzzing|fuzzer": "search",
    r"reduction|reduce[sd]?|minimi[sz]e[sd]?": "shrink",
    r"(?<!JSON: )ongoing": "known",
    r"harness": "Fencepost",
    r"(?:not |un)exercised": "skipped, or not tested",
    r"(?:low|little|enough|minimum) coverage": "too little was tested",
    r"caveats?": "note",
    r"clean runs?": "passing run",
    r"basic faults?": "the faults' names",
    r"tied to": "used",
    r"planted bugs?": "deliberate bug",
    r"drafts?": "story",
    r"recovery bound": "the time allowed for recovery",
}
#: These describe the code, other projects' bugs or earlier releases, and the glossary translates released names.
EXEMPT = {"findings.md", "figures.md", "upgrading.md", "glossary.md"}
PAGES = [page for page in sorted(DOCS.rglob("*.md")) if page.name not in EXEMPT and page.parent.name != "internals"]
#: Code, links' targets, options and paths.
_SPELLINGS = re.compile(r"```.*?```|`[^`]*`|\]\([^)]*\)|--[\w-]+|\S+/\S+", re.DOTALL)


def retired_in(text: str) -> dict[str, str]:
    prose = " ".join(_SPELLINGS.sub("_", text).split())
    found = ((re.search(rf"\b(?:{word})\b", prose, re.IGNORECASE), better) for word, better in RETIRED.items())
    return {match[0]: better for match, better in found if match}


def test_a_retired_word_is_found_in_prose_only() -> None:
    assert set(retired_in("Each clean\nrun, `--findings`, [a](x.md#findings) and store/findings.")) == {"clean run"}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_the_manual_uses_no_retired_word(page: Path) -> None:
    assert not retired_in(page.read_text(encoding="utf-8"))


def help_pages(command: Any, words: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    yield (*words, "--help")
    for name, child in getattr(command, "commands", {}).items():
        yield from help_pages(child, (*words, name))


@pytest.mark.parametrize("program", [app, lockd.app], ids=["fencepost", "lockd"])
def test_the_help_has_no_python_type_and_no_retired_word(program: Any) -> None:
    for words in [*help_pages(command_line(program)), *[("--help-all",)] * (program is app)]:
        shown = CliRunner().invoke(program, list(words))
        assert shown.exit_code == 0, words
        assert not re.findall(r"<[a-zA-Z]|[<>]=|\b(?:INTEGER|FLOAT|TEXT|None)\b|\.\.\.[\]}]\.\.\.", shown.output), words
        assert words[0] == "field" or not retired_in(shown.output), words
