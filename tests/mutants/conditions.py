"""Finds the conditions of a source file, and compiles it with a probe around each.

A mutant makes one condition irrelevant: a branch is never taken, a filter lets everything pass, an operand of `and`
is always true, and an operand of `or` is always false.
"""

import ast
import hashlib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from types import CodeType
from typing import NamedTuple

from tests.mutants.deciding_code import Functions

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Condition(NamedTuple):
    #: It outlasts edits that only move the condition within its function, or the function within its file.
    id: str
    file: str
    line: int
    text: str
    forced: bool
    function_digest: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: `{self.text}` forced to {self.forced}"


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def functions_of(module: ast.Module) -> Iterator[Function]:
    for statement in module.body:
        members = statement.body if isinstance(statement, ast.ClassDef) else [statement]
        yield from (member for member in members if isinstance(member, Function))


def instrument(file: str, chosen: Functions) -> tuple[list[Condition], CodeType]:
    """Return the conditions of the chosen functions, and the file's code with their probes."""
    module = ast.parse(Path(file).read_bytes())
    found: dict[ast.expr, Condition] = {}
    repeats = Counter[str]()
    for function in functions_of(module):
        if not chosen.include(function.name):
            continue
        forced, function_digest = dict(_conditions(function)), digest(ast.dump(function))
        for node in sorted(forced, key=lambda node: (node.lineno, node.col_offset)):
            text = ast.unparse(node)
            name = f"{file} {function.name} {text} {forced[node]}"
            repeats[name] += 1
            identifier = digest(f"{name} {repeats[name]}")
            found[node] = Condition(identifier, file, node.lineno, text, forced[node], function_digest)
    probed = ast.fix_missing_locations(_Probes(found).visit(module))
    return list(found.values()), compile(probed, Path(file).absolute(), "exec", dont_inherit=True)


def _conditions(node: ast.AST, *, returns_bool: bool = False) -> Iterator[tuple[ast.expr, bool]]:
    """Yield each condition below the node with its forced value. Those that only choose words are left out."""
    match node:
        case ast.JoinedStr():
            return
        case ast.FunctionDef(returns=ast.Name(id="bool")):
            returns_bool = True
        case ast.If(test=test):
            yield from _operands(test, alone=False)
        case ast.IfExp(test=test) if not (_is_text(node.body) and _is_text(node.orelse)):
            yield from _operands(test, alone=False)
        case ast.comprehension(ifs=filters):
            for test in filters:
                yield from _operands(test, alone=True)
        case ast.Return(value=value) if returns_bool and value:
            yield from _operands(value, alone=None)
        # Without a comparison or a negation, `a or b` is a default value.
        case ast.BoolOp(values=values) if any(isinstance(value, ast.Compare | ast.UnaryOp) for value in values):
            yield from _operands(node, alone=None)
    for child in ast.iter_child_nodes(node):
        yield from _conditions(child, returns_bool=returns_bool)


def _operands(node: ast.expr, *, alone: bool | None) -> Iterator[tuple[ast.expr, bool]]:
    """Yield the leaves of a Boolean expression. One without `and` or `or` is forced to `alone`, unless that is None."""
    if isinstance(node, ast.BoolOp):
        for value in node.values:
            yield from _operands(value, alone=isinstance(node.op, ast.And))
    elif isinstance(node, ast.UnaryOp) and isinstance(node.operand, ast.BoolOp):
        yield from _operands(node.operand, alone=None)
    elif alone is not None:
        yield node, alone


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str))


class _Probes(ast.NodeTransformer):
    def __init__(self, conditions: dict[ast.expr, Condition]) -> None:
        self._conditions = conditions

    def visit(self, node: ast.AST) -> ast.AST:
        self.generic_visit(node)
        if (condition := self._conditions.get(node)) is None:
            return node
        arguments = [ast.Constant(condition.id), ast.Constant(condition.forced), node]
        return ast.copy_location(ast.Call(ast.Name("__probe__", ast.Load()), arguments, []), node)
