"""Values that bypass Typer's validation are those that it would have returned."""

import subprocess
import sys

import pytest
import typer

from cluster import plain_arguments
from fencepost.commands import command_groups
from tests.sampling import first_quick


def parsed(command, words):
    try:
        return command.make_context(command.name, list(words)).params
    except Exception as problem:
        return type(problem), str(problem)


@pytest.mark.parametrize("name", first_quick(["check", "test", "run", "fuzz", "suite", "explain", "serve"], 1))
def test_every_option_gets_the_same_value_or_error(name):
    usual, fast = command_groups.load(name), command_groups.load(name)
    plain_arguments.bypass_validation(fast, typer.Context(fast))
    params = usual.params
    required = ["pyproject.toml" for one in params if one.required]
    options = [one.opts[0] for one in params if one.param_type_name == "option" and not one.is_flag]
    lines = [[], required, [*required, "a//b/", "-"]]
    lines += ([*required, option, "0", option, value] for option in options for value in ("7", "no/such/", ""))
    for words in lines:
        assert parsed(fast, words) == parsed(usual, words), words


def test_a_small_check_imports_nothing_slow_that_it_does_not_use(tmp_path):
    (tmp_path / "small.edn").write_text(
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n"
    )
    program = "import sys; from fencepost import cli\ntry: cli.main()\nfinally: print(*sys.modules)"
    command = [sys.executable, "-c", program, "check", "small.edn", "--model", "register"]
    loaded = subprocess.check_output(command, cwd=tmp_path, text=True).splitlines()[-1].split()
    assert "checker.search" in loaded
    assert not {"pydantic", "importlib.metadata", "multiprocessing", "rich", "yaml", "numpy"} & set(loaded)
