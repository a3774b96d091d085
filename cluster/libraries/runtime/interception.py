"""Replaces functions of the standard library inside a client."""

from __future__ import annotations

import functools
import os
import sys
from types import FunctionType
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


def update_references(*modules: str) -> None:
    """Make those of the modules that are already imported use the replacements of the `os` functions that they keep.

    They keep them as attributes of classes, and as the default arguments of methods.
    """
    replacements = {id(vars(new)["__wrapped__"]): new for new in vars(os).values() if isinstance(new, _Replacement)}
    members = (member for name in modules if name in sys.modules for member in vars(sys.modules[name]).values())
    for owner in [member for member in members if isinstance(member, type)]:
        for name, value in list(vars(owner).items()):
            function = value.__func__ if isinstance(value, staticmethod) else value
            if id(function) in replacements:
                setattr(owner, name, replacements[id(function)])
            elif isinstance(function, FunctionType) and function.__defaults__:
                function.__defaults__ = tuple(replacements.get(id(old), old) for old in function.__defaults__)
