"""Executes a single run, from starting the nodes to storing the verdict."""
