"""Executes a single run, from starting the nodes to storing the verdict."""

import checker.moved_modules  # noqa: F401
