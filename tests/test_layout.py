"""The rules that `tests/__init__.py` states for the tests themselves."""

import ast
import re
from pathlib import Path

import pytest

import tests

ROOT = Path(tests.__file__).parent


def imported_tests(source):
    """Return the test modules that the source imports."""
    if not re.search(r"(?<!def )\btest_", source):  # parsing every file would take seconds
        return []
    nodes = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Import | ast.ImportFrom)]
    names = [f"{getattr(node, 'module', None) or ''}.{alias.name}" for node in nodes for alias in node.names]
    return [part for name in names for part in name.split(".") if part.startswith("test_")]


@pytest.mark.parametrize(
    "source",
    [
        "import tests.a.test_b",
        "from tests.a.test_b import c",
        "from tests.a import (\n    c,\n    test_b as b,\n)",
        "def f():\n    from .test_b import c",
    ],
)
def test_each_form_of_import_is_found(source):
    assert imported_tests(source) == ["test_b"]


def test_no_module_imports_a_test_module():
    found = {str(path.relative_to(ROOT)): imported_tests(path.read_text("utf-8")) for path in ROOT.rglob("*.py")}
    assert {path: names for path, names in found.items() if names} == {}


def test_the_map_names_every_module_and_suite_at_the_top():
    names = {path.stem for path in ROOT.glob("*.py")} | {path.parent.name for path in ROOT.glob("*/__init__.py")}
    assert names - set(re.findall(r"\w+", tests.__doc__)) == {"__init__"}
