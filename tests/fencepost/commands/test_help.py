"""Short and long help, the completion of values, and looking a word up in the manual."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from fencepost.commands import command_groups, manual, option_groups
from fencepost.scenario import adapters
from tests.fencepost.typed import fencepost

#: A command with more options needs a short help.
UNGROUPED_MAX = 9


def listed(name: str, flag: str) -> list[str]:
    return re.findall(r"(?m)^  --([\w-]+)", fencepost(*name.split(), flag).stdout.partition("Main options:")[2])


@pytest.mark.parametrize("top", sorted(command_groups.MODULES.keys() - command_groups.HIDDEN.keys()))
def test_short_help_has_the_main_options_and_long_help_each_option_once(top: str) -> None:
    loaded = command_groups.load(top)
    for child, command in getattr(loaded, "commands", {"": loaded}).items():
        name = f"{top} {child}".strip()
        options = [one.opts[0][2:] for one in command.params if one.param_type_name == "option" and not one.hidden]
        if name in option_groups.MAIN:
            assert listed(name, "-h") == option_groups.MAIN[name].split()
            assert sorted(listed(name, "--help")) == sorted(options)
        else:
            assert len(options) <= UNGROUPED_MAX


def completed(words: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    monkeypatch.setattr(sys.modules["__main__"], "__package__", None)  # or Typer would name the program after pytest
    monkeypatch.setenv("_FENCEPOST_COMPLETE", "complete_bash")
    monkeypatch.setenv("COMP_WORDS", f"fencepost {words}")
    monkeypatch.setenv("COMP_CWORD", str(words.count(" ") + 1))
    return fencepost(cwd=folder).stdout.split()


@pytest.mark.parametrize(
    ("words", "values"),
    [
        ("run split-br", ["split-brain", "split-brain2.yaml"]),
        ("run some/pa", []),
        ("suite smok", ["smoke"]),
        ("audit smok", ["smoke"]),
        ("test potte", ["pottery"]),
        ("docs gloss", ["glossary"]),
        ("new st", ["story"]),
        ("run x --place do", ["docker"]),
        ("suite x --fail-on n", ["new"]),
    ],
)
def test_values_are_completed(words: str, values: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "split-brain2.yaml").touch()
    assert completed(words, tmp_path, monkeypatch) == values


def test_each_completed_adapter_exists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert [adapters.find(name, None) for name in completed("test ", tmp_path, monkeypatch)]


def test_a_definition_outranks_a_mention(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "guide.md").write_text("# Guide\nA keeper, a keeper, and a\nlost grant.\n## Other\nZooKeeper\n")
    (tmp_path / "fields.md").write_text("# Fields\n## Keepers\nThey hold locks.\n## Next\n")
    monkeypatch.setattr(manual, "DOCS", tmp_path)
    assert list(manual.search("Keeper")) == ["fields#keepers", "guide#guide"]
    assert fencepost("docs", "a lost grant").stdout.startswith("# Guide\n")
    assert fencepost("docs", "keeeper(").returncode == 254


@pytest.mark.parametrize("word", ["lease", "rival", "grant"])
def test_a_basic_term_leads_to_the_glossary(word: str) -> None:
    assert next(iter(manual.search(word))) == "glossary#glossary"
