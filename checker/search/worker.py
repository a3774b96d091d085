"""The search subprocess: it reads a task from stdin, limits its own memory, and sends reports through a pipe."""

from __future__ import annotations

import contextlib
import pickle
import sys
from dataclasses import replace
from multiprocessing.connection import Connection

from checker.search.findings import StateRepr
from checker.search.models import ModelError, create
from checker.search.round_robin import ProgressReport, search_all


def main() -> None:
    reports = Connection(int(sys.argv[1]), readable=False)
    sys.path[:], megabytes = pickle.load(sys.stdin.buffer)
    keys, name, settings = pickle.load(sys.stdin.buffer)
    with contextlib.suppress(ImportError, ValueError):  # Windows and macOS have no such limit
        import resource

        resource.setrlimit(resource.RLIMIT_AS, (megabytes << 20, megabytes << 20))
    try:
        for number, found in search_all(keys, create(name, settings)):
            # The parent may be unable to import the state's class, and only needs its repr.
            reports.send(
                ProgressReport(number, None if found is None else replace(found, state=StateRepr(repr(found.state))))
            )
    except ModelError as problem:
        reports.send(problem)


if __name__ == "__main__":
    main()
