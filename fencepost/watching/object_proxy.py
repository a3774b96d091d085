"""A transparent proxy that supports exactly the protocols of its target.

wrapt's proxies always have `__enter__`, `__aenter__` and `__len__`, which misleads code that inspects a lock, and
importing wrapt loads asyncio into the program.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

#: Given the proxy, an attribute's name and its value on the target, returns what the program gets.
Intercept = Callable[[Any, str, Any], Any]

_NOT_FORWARDED = frozenset(
    {"__class__", "__class_getitem__", "__del__", "__init__", "__init_subclass__", "__new__", "__subclasshook__"}
    | {"__delattr__", "__getattr__", "__getattribute__", "__setattr__", "__get__", "__eq__", "__ne__", "__hash__"}
    | {"__getstate__", "__reduce__", "__reduce_ex__", "__setstate__", "__copy__", "__deepcopy__"}
)


class Proxy:
    __slots__ = ("__weakref__", "_proxy_intercept", "_proxy_reduced", "_proxy_target")

    def __getattr__(self, name: str) -> Any:
        return self._proxy_intercept(self, name, getattr(self._proxy_target, name))

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._proxy_target, name, unwrapped(value))

    def __delattr__(self, name: str) -> None:
        delattr(self._proxy_target, name)

    def __eq__(self, other: object) -> Any:
        return self._proxy_target == unwrapped(other)

    def __hash__(self) -> int:
        return hash(self._proxy_target)

    def __reduce_ex__(self, protocol: Any) -> Any:
        return self._proxy_reduced or self._proxy_target.__reduce_ex__(protocol)


def proxy(target: Any, intercept: Intercept, reduced: tuple[Any, ...] | None = None) -> Any:
    """Return a proxy for `target`. `reduced` is the proxy's `__reduce__` value, so that copies are proxies too."""
    made = _proxy_class(type(target))()  # type: ignore[arg-type]
    object.__setattr__(made, "_proxy_target", target)
    object.__setattr__(made, "_proxy_intercept", intercept)
    object.__setattr__(made, "_proxy_reduced", reduced)
    return made


def unwrapped(value: Any) -> Any:
    return value._proxy_target if issubclass(type(value), Proxy) else value


class _Forwarded:
    """A descriptor that forwards an attribute to the proxy's `__getattr__`, for lookups that are made on the class."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: Proxy | None, _: type | None = None) -> Any:
        return self if instance is None else instance.__getattr__(self._name)

    def __call__(self, instance: Proxy, /, *args: Any, **named: Any) -> Any:
        return instance.__getattr__(self._name)(*args, **named)


@functools.lru_cache(maxsize=256)
def _proxy_class(kind: type) -> type[Proxy]:
    members: dict[str, Any] = {
        name: _Forwarded(name)
        for name in dir(kind)
        if (name.startswith("__") or name in ("acquire", "release"))
        and name not in _NOT_FORWARDED
        and callable(getattr(kind, name, None))
    }
    members |= {"__slots__": (), "__module__": kind.__module__, "__doc__": _Forwarded("__doc__")}
    members["__class__"] = property(lambda self: self._proxy_target.__class__)
    return type(kind.__name__, (Proxy,), members)
