"""Every reader of YAML refuses aliases that expand beyond its limits."""

from __future__ import annotations

import pytest

from cluster.registry import UnknownNameError
from fencepost.scenario import ScenarioError, load, program_adapter_file
from fencepost.scenario.syntax.yaml_parsing import LimitError, require_limits
from tests.fencepost import everyones_lock

NESTED = "  a0: &a0 [x]\n" + "".join(f"  a{n + 1}: &a{n + 1} [{', '.join([f'*a{n}'] * 9)}]\n" for n in range(9))
REPEATED_TEXT = f"  a: &a {'x' * 100_000}\n  b: [{'*a, ' * 5000}]\n"
RECURSIVE = "  a: &a [*a]\n"


@pytest.mark.parametrize("fields", [NESTED, REPEATED_TEXT, RECURSIVE], ids=["nested", "text", "recursive"])
def test_aliases_count_as_what_they_expand_to(tmp_path, fields):
    (tmp_path / "adapter.yaml").write_text(f"server: redis\ncommand: cat\ncompose:\n{fields}")
    with pytest.raises(UnknownNameError, match="alias"):
        program_adapter_file.read("adapter", tmp_path / "adapter.yaml")
    with pytest.raises(LimitError):
        require_limits(f"first: !reset 1\n---\nx-more:\n{fields}".encode())


def test_an_adapter_is_refused(tmp_path):
    (tmp_path / "adapter.yaml").write_text(f"server: redis\ncommand: cat\ncompose:\n{NESTED}")
    done = everyones_lock.fencepost("try", "adapter.yaml", cwd=tmp_path)
    assert done.returncode == 254
    assert "20000 values" in " ".join(done.stderr.split())


def test_a_compose_file_is_refused_before_compose_reads_it(tmp_path):
    (tmp_path / "compose.yaml").write_text(f"services: {{a: {{image: a}}}}\nx-more:\n{NESTED}")
    (tmp_path / "s.yaml").write_text(
        "system: redis\ncompose: compose.yaml\ntime_limit: 1s\nworkload: {kind: mutex, clients: 2, keys: 1}\n"
    )
    with pytest.raises(ScenarioError, match="aliases included"):
        load(tmp_path / "s.yaml")
