"""What a system module says about its installation on hosts, and which faults that rules out."""

from __future__ import annotations

from typing import Annotated

import msgspec

from cluster.places.base import SHAPING, Capability
from cluster.registry import UnknownNameError

_Name = Annotated[str, msgspec.Meta(pattern=r"^\w[\w:.@\\-]*$")]
_FORMS = {
    "systemd_unit": "the name of one service",
    "run_as": "the name of a user",
    "port_numbers": "a dict such as {'main': 2379}",
    "release_files": "a list of absolute paths or patterns",
}
_ON_DATA = (Capability.BREAK_DISKS, Capability.CHANGE_FILES, Capability.CHANGE_MEMBERS, Capability.TURN_LEASE_CLOCKS)


class HostedService(msgspec.Struct, frozen=True):
    """The validated attributes of a system; `cluster.systems.server.Server` describes them."""

    systemd_unit: _Name | None = None
    run_as: _Name | None = None
    port_numbers: dict[str, Annotated[int, msgspec.Meta(ge=1, le=65_535)]] = {}
    release_files: tuple[Annotated[str, msgspec.Meta(pattern="^/")], ...] = ()

    @staticmethod
    def of(system: object) -> HostedService:
        """Read the system's attributes. Raises UnknownNameError."""
        try:
            return msgspec.convert(system, HostedService, from_attributes=True)
        except msgspec.ValidationError as problem:
            hints = (f"`{name}` must be {form}" for name, form in _FORMS.items() if f"$.{name}" in str(problem))
            raise UnknownNameError(f"{type(system).__name__}: {next(hints, problem)}") from None

    def __post_init__(self) -> None:
        if self.systemd_unit and self.run_as:
            raise ValueError("a `systemd_unit` has its own User=, so remove `run_as`")

    @property
    def needs_root(self) -> bool:
        return bool(self.systemd_unit or self.run_as)

    def ruled_out(self) -> dict[Capability, str]:
        """Return the capabilities that such a service cannot have, each with the reason."""
        if self.systemd_unit:
            links = dict.fromkeys(
                sorted(SHAPING), "a systemd unit names its own peers, so no proxy can stand between them"
            )
            return links | dict.fromkeys(_ON_DATA, "a run never changes the files of a systemd unit")
        if self.run_as:
            return {Capability.BREAK_DISKS: "the faulty disk cannot be mounted for the user of `run_as`"}
        return {}
