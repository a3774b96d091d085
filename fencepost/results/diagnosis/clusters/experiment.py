"""What further runs on fresh clusters have shown about the faults of a bug."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from checker.faults.traits import Unsynced, traits
from checker.verdict import Fault
from nemesis.kinds import KILL


@dataclass(frozen=True, slots=True)
class Experiment:
    """The kinds of fault without which a bug did not show, and the weaker kinds with which it did not either."""

    needs: tuple[str, ...] = ()
    not_with: tuple[str, ...] = ()

    def covers(self, faults: Collection[Fault]) -> bool:
        """Return whether all these faults were shown to be needed. A file may have been edited since its reduction."""
        return bool(faults) and all(fault.kind in self.needs for fault in faults)

    def needs_unsynced_data(self, faults: Collection[Fault]) -> bool:
        """Return whether the bug needs a power cut among these faults. Only unsynced data tells that from a kill."""
        loses_data = any(traits(fault.kind).unsynced is Unsynced.LOST for fault in faults)
        return loses_data and self.covers(faults) and KILL in self.not_with
