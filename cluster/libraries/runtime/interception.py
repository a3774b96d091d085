"""Replaces functions of the standard library inside a client."""

from __future__ import annotations

import functools
import os
import pathlib
from typing import Any, Callable


class _Replacement:
    """Like a built-in function, and unlike a Python one, it does not become a method when a class stores it."""

    def __init__(self, original: Callable[..., Any], handler: Callable[..., Any]) -> None:
        functools.update_wrapper(self, original)
        self._call = functools.partial(handler, original)

    def __call__(self, /, *arguments: Any, **options: Any) -> Any:
        return self._call(*arguments, **options)

    def __reduce__(self) -> str:
        return str(vars(self)["__name__"])


def intercept(module: Any, name: str, handler: Callable[..., Any]) -> None:
    """Make a module's function call `handler` with the original function and the arguments.

    Do this before the library is imported, because it may keep references of its own.
    """
    original = getattr(module, name)
    replacement = _Replacement(original, handler)
    replacement.__module__ = module.__name__  # where pickle looks for it
    setattr(module, name, replacement)
    for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if original in functions:
            functions.add(replacement)
    if accessor := getattr(pathlib, "_NormalAccessor", None):  # up to Python 3.10
        for alias in [alias for alias, value in vars(accessor).items() if value is original]:
            setattr(accessor, alias, replacement)
