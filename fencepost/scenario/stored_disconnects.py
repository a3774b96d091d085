"""Keeps the meaning of `client-disconnect` in the scenarios that Fencepost has stored.

Up to release 0.5, that fault accepted connections, and a stored bug may need it to. Fencepost now always writes the
option `connect`, so a file of its own that lacks the option is that old.
"""

from __future__ import annotations

from dataclasses import replace

from fencepost.scenario.syntax.yaml_document import Fields
from nemesis.kinds import ACCEPTED, CLIENT_DISCONNECT, CONNECT, FAILS
from nemesis.spec import FaultSpec

#: Every release has written all of these into a run's scenario, even with their default values.
_ALWAYS_WRITTEN = ("name", "system", "place", "nodes", "seed", "assumptions", "checks", "coverage", "expect")


def as_written(spec: FaultSpec) -> FaultSpec:
    if spec.fault != CLIENT_DISCONNECT or CONNECT in dict(spec.options):
        return spec
    return replace(spec, options=((CONNECT, FAILS), *spec.options))


def as_meant(spec: FaultSpec, file_name: str, file_fields: Fields) -> FaultSpec:
    """Return a fault that was read from a file with these top-level fields. This undoes `as_written`."""
    if spec.fault != CLIENT_DISCONNECT:
        return spec
    is_replay = file_name == "repro.yaml" or "reproduces" in file_fields
    is_stored = is_replay or all(name in file_fields for name in _ALWAYS_WRITTEN)
    if is_stored and CONNECT not in dict(spec.options):
        return replace(spec, options=((CONNECT, ACCEPTED), *spec.options))
    return replace(spec, options=tuple(option for option in spec.options if option != (CONNECT, FAILS)))
