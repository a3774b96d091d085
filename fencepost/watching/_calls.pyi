from collections.abc import Callable
from mmap import mmap
from typing import Any

class State:
    """Keeps `_watched_state`."""

def recorded(name: str, names: dict[str, Any], /) -> Callable[..., Any]:
    """A method for subclasses of `State`. `names` are those of lock.py."""

def write_to(chunk: mmap | None, /) -> None:
    """Lines go there from now on, behind its position. The chunk before it gets to know its own."""

def put(line: bytes, /) -> None:
    """Raises ValueError where there is no room."""

def next_number() -> int: ...
