"""Mutants of lockd that no one chose, so that a new seed always gives an unused benchmark.

Each deletes one statement or disables one `if`, and is named by its place, as in `Raft._on_append:3`. It is kept if it
works without faults, and the white-box simulation finds a violation. That simulation also compares the nodes' logs and
has more kinds of fault, so some of these mutants may be invisible to any client.
"""

from __future__ import annotations
import __future__

import ast
import contextlib
import functools
import inspect
import itertools
import random
import signal
import sys
import textwrap
from collections.abc import Iterator
from dataclasses import replace
from types import FunctionType
from unittest import mock

from cluster.node.core import Core
from cluster.node.follower_progress import Progress
from cluster.node.leader_requests import RequestHandler
from cluster.node.raft import Raft
from cluster.node.raftlog import RaftLog
from fencepost.campaigns.fuzzing.simulated import fuzz_scheduler
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.fuzzing.simulated.variants import SHORT_FROM
from fencepost.campaigns.lockd_tools import kill_matrix
from fencepost.scenario import Scenario

CLASSES = {owner.__name__: owner for owner in (Raft, RaftLog, Progress, Core, RequestHandler)}
#: How many short random scenarios of the simulated `fuzz` try to kill each mutant.
RUNS = 20
#: A mutant that takes more CPU seconds for them is in an endless loop, which would stop simulated time.
CPU_S_MAX = 30


def _is_site(node: ast.AST) -> bool:
    if isinstance(node, ast.Assign):
        return not isinstance(node.targets[0], ast.Name | ast.Tuple)  # a deleted local is only a NameError
    is_call = isinstance(node, ast.Expr) and isinstance(node.value, ast.Call)
    return is_call or isinstance(node, ast.If | ast.AugAssign | ast.Delete)


def _parsed(method: FunctionType) -> tuple[ast.Module, list[ast.AST]]:
    tree = ast.parse(textwrap.dedent(inspect.getsource(method)))
    return tree, list(filter(_is_site, ast.walk(tree)))


@functools.cache
def candidates() -> dict[str, tuple[type, FunctionType, int]]:
    """Return the class, the method and the number of the statement of every possible mutant, by its name."""
    found = {}
    for prefix, owner in CLASSES.items():
        for name, method in vars(owner).items():
            if inspect.isfunction(method) and not name.startswith("__"):
                for number in range(len(_parsed(method)[1])):
                    found[f"{prefix}.{name}:{number}"] = owner, method, number
    return found


@contextlib.contextmanager
def planted(name: str) -> Iterator[None]:
    """Give every lockd of this process the bug."""
    owner, method, number = candidates()[name]
    tree, sites = _parsed(method)
    site = sites[number]
    if isinstance(site, ast.If):
        site.test = ast.Constant(False)
    else:
        site.__class__ = ast.Pass
    code = compile(ast.unparse(tree), name, "exec", __future__.annotations.compiler_flag)
    defined: dict[str, object] = {}
    exec(code, vars(sys.modules[owner.__module__]), defined)
    with mock.patch.object(owner, method.__name__, defined[method.__name__]):
        yield


@functools.cache
def _scenario() -> Scenario:
    return next(replace(one, place="sim") for one in fuzz_scheduler.shipped() if one.name == "mutex-partitions")


def is_killed(name: str) -> bool:
    """Return whether the mutant works without faults, and violates a claim with them."""
    calm = replace(_scenario(), seed=1, nemesis=(), time_limit_ns=3 * 10**9)
    signal.signal(signal.SIGVTALRM, lambda *_: sys.exit())
    signal.setitimer(signal.ITIMER_VIRTUAL, CPU_S_MAX, 1)
    try:
        with planted(name):
            run = simulate(calm)
            variants = (kill_matrix.simulated(_scenario(), SHORT_FROM + number) for number in range(RUNS))
            return not (run.failure or run.violated) and any(variant.violated for variant in variants)
    except SystemExit:
        return False
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


def generate(seed: int, count: int) -> list[str]:
    names = random.Random(seed).sample(list(candidates()), len(candidates()))
    return list(itertools.islice(filter(is_killed, names), count))
