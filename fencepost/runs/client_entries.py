"""Records the address that a client really uses, if that is a balancer and not the node that it was given."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any, Protocol, runtime_checkable

from checker.history import NEMESIS, Event, EventType
from cluster.libraries.clients import LibraryClients
from nemesis.faults.clients import client_name
from workloads.op_dispatch import Recorder

#: A call without a reply may have made no connection. Looking takes milliseconds, so it is not repeated forever.
LOOKS_MAX = 3


class Entries(Protocol):
    def of(self, pids: Iterable[int]) -> str | None:
        """Return the address, such as haproxy:5000, that a client's processes use; None if they connect to nodes."""


@runtime_checkable
class SupportsEntries(Protocol):
    async def entries(self) -> Entries | None:
        """Start observing where clients connect. Return None if they can reach nothing but nodes."""


class ClientEntries:
    """Each client's entry into the cluster. Runs that share the nodes and the adapter share this too."""

    def __init__(self, entries: Entries) -> None:
        self._entries = entries
        self._known: dict[str, str | None] = {}
        self._looks = Counter[str]()

    def recording(self, record: Recorder, processes: LibraryClients, clients: int) -> Recorder:
        """Return a recorder that writes a client's entry as the `node` of its events, and no node until it is known."""
        announced: set[str] = set()

        def relabelled(process: int | str, type: EventType, f: str, **fields: Any) -> Event:
            if isinstance(process, int) and fields.get("node") is not None:
                if (name := client_name(process % clients)) not in self._known and type != "invoke":
                    self._look(name, processes, answered=type != "info")
                if (entry := self._known.get(name)) and entry not in announced:
                    announced.add(entry)
                    record(NEMESIS, "info", "entry", value={"address": entry})
                fields["node"] = (entry or fields["node"]) if name in self._known else None
            return record(process, type, f, **fields)

        return relabelled

    def _look(self, name: str, processes: LibraryClients, *, answered: bool) -> None:
        process = processes.process(name)
        entry = self._entries.of(() if process is None else process.pids())
        self._looks[name] += 1
        if entry or answered or self._looks[name] >= LOOKS_MAX:
            self._known[name] = entry
