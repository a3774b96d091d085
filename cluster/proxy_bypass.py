"""Keeps a run's traffic away from the HTTP proxy that the user's environment names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

_PROXIES = ("http_proxy", "https_proxy", "all_proxy", "grpc_proxy")
_LOOPBACK = ("localhost", "127.0.0.1", "::1")


def bypassing(environment: Mapping[str, str], hosts: Iterable[str]) -> dict[str, str]:
    """Return the environment with `hosts` and loopback added to `no_proxy`, if it names a proxy.

    Hosts are listed one by one, because many HTTP clients understand neither address ranges nor wildcards.
    """
    result = dict(environment)
    if not any(value and name.lower() in _PROXIES for name, value in environment.items()):
        return result
    own = [*_LOOPBACK, *hosts]
    names = ["no_proxy", "NO_PROXY", *(["no_grpc_proxy"] if "no_grpc_proxy" in environment else [])]
    for name in names:  # programs differ in which spelling they prefer
        given = environment.get(name) or environment.get(name.swapcase(), "")
        result[name] = given if given.strip() == "*" else ",".join(dict.fromkeys(filter(None, [given, *own])))
    return result
