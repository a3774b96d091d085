"""Judges a run, and presents and reads back its outcome."""

import importlib


def __getattr__(name: str) -> object:
    """Return a function of the module `analysis`, which was released under the path of this package."""
    if name in (
        "ends_with_its_steps",
        "replay_command",
        "repro_command",
        "run_info",
        "version_warning",
        "write_report",
    ):
        return getattr(importlib.import_module(f"{__name__}.analysis"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
