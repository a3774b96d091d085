"""Runs client libraries under test: one process per client, in a Python environment with the library's packages."""
