"""One module for each claim, and the rules that claims share."""

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING

import checker.moved_modules  # noqa: F401

if not TYPE_CHECKING:  # a misspelt module must remain a type error

    def __getattr__(name: str) -> object:
        """Import a claim's module on first use. Importing all of them takes longer than checking a short history."""
        if find_spec(f"{__name__}.{name}") is None:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return import_module(f"{__name__}.{name}")
