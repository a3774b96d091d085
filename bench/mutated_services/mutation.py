"""Lists every small change of three kinds to a Python source.

- `negate`: the condition of an `if` or a `while`, and each operand of `and` and `or`.
- `drop`: a simple statement. One that defines a variable stays, because the result would only raise NameError.
- `scale`: a number, or a variable that is added, is doubled or halved. Indices and HTTP statuses are no quantities.

General mutation testers run a test suite in process, and have other operators; this needs only the changed text.
"""

from __future__ import annotations

import ast
import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus

_STATUSES = frozenset(HTTPStatus)
_SIMPLE_STATEMENTS = (ast.Expr, ast.Assign, ast.AugAssign, ast.Delete, ast.Return, ast.Break, ast.Continue)


@dataclass(frozen=True, slots=True)
class Change:
    """`name` depends only on the function around the change, so edits elsewhere keep it. `source` is the result."""

    name: str
    line: int
    old: str
    new: str
    source: str


def changes(source: str, beginnings: tuple[str, ...]) -> Iterator[Change]:
    """Yield the changes within the statements that have one of these beginnings, such as `def vote(`."""
    statements = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.stmt)]
    lines = source.splitlines()
    for beginning in beginnings:
        scopes = [node for node in statements if lines[node.lineno - 1].lstrip().startswith(beginning)]
        if len(scopes) != 1:
            raise ValueError(f"expected one statement that begins with {beginning!r}, found {len(scopes)}")
        scope = scopes[0]
        for kind, edits in (("negate", _negations), ("drop", _drops), ("scale", _scalings)):
            for number, (node, new) in enumerate(edits(scope)):
                digest = hashlib.sha256(f"{number} {ast.get_source_segment(source, scope)}".encode()).hexdigest()
                name = f"{getattr(scope, 'name', 'module')}.{kind}-{digest[:4]}"
                yield Change(name, node.lineno, ast.unparse(node), new, _replaced(source, node, new))


def _negations(scope: ast.stmt) -> Iterator[tuple[ast.expr, str]]:
    for node in ast.walk(scope):
        if isinstance(node, ast.If | ast.While | ast.IfExp):
            yield node.test, f"(not ({ast.unparse(node.test)}))"
        elif isinstance(node, ast.BoolOp):
            for operand in node.values:
                yield operand, f"(not ({ast.unparse(operand)}))"


def _drops(scope: ast.stmt) -> Iterator[tuple[ast.stmt, str]]:
    for node in ast.walk(scope):
        if not isinstance(node, _SIMPLE_STATEMENTS):
            continue
        is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        defines = any(isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store) for part in _targets(node))
        if not is_docstring and not defines:
            yield node, "pass"


def _targets(statement: ast.stmt) -> Iterator[ast.AST]:
    for node in ast.walk(statement):
        if isinstance(node, ast.NamedExpr):
            yield node.target
        elif isinstance(node, ast.Assign):
            for target in node.targets:
                yield from ast.walk(target)


def _scalings(scope: ast.stmt) -> Iterator[tuple[ast.expr, str]]:
    indices = {part for node in ast.walk(scope) if isinstance(node, ast.Subscript) for part in ast.walk(node.slice)}
    for node in ast.walk(scope):
        match node:
            case ast.BinOp(op=ast.Add(), right=ast.Name() as added):
                yield added, f"({added.id} * 2)"
                yield added, f"({added.id} / 2)"
            case ast.Constant(value=bool() | 0):
                pass
            case ast.Constant(value=int() | float() as value) if node not in indices and value not in _STATUSES:
                yield node, repr(value * 2)
                yield node, repr(value // 2 if isinstance(value, int) else value / 2)


def _replaced(source: str, node: ast.expr | ast.stmt, new: str) -> str:
    lines = source.encode().splitlines(keepends=True)  # columns count bytes
    before = [*lines[: node.lineno - 1], lines[node.lineno - 1][: node.col_offset]]
    after = [lines[node.end_lineno - 1][node.end_col_offset :], *lines[node.end_lineno :]]
    return b"".join([*before, new.encode(), *after]).decode()
