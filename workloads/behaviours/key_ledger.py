"""Remembers what the recent keys of `steady` or the keepers must be, and when to ask the cluster about each.

Damage often lies on one node, and shows only once that node leads or serves again. A question may also repair it: on a
replica that has lost a grant, even a refused acquire can take the key. So each key first rests for a random number of
*epochs*, which are the times between two changes of the topology.

The ledger only chooses questions. The checker judges their answers, from the history alone.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from dataclasses import dataclass

#: The epochs for which a held key rests, and a free one. A node that was taken away may lead two epochs later.
HELD_RESTS, FREE_RESTS = (0, 1, 2), (1, 1, 2, 3)
#: Each question about a free key is two writes, and many writes would bring on a snapshot.
FREE_MAX = 48
#: How many other released keys are remembered for a second use.
USED_MAX = 64


@dataclass(frozen=True, slots=True)
class _Free:
    due: int
    #: The node through which its acquire failed. Only that node may know that a grant must be taken back, so the key
    #: is asked for only when the node serves for a second epoch in a row.
    failed_at: str | None = None


class KeyLedger:
    def __init__(self, draws: random.Random) -> None:
        self._draws = draws
        self._epoch = 0
        #: The epoch from which each held key is asked for.
        self._held: dict[str, int] = {}
        #: For each held key, the nodes that have not been asked for it since they were away or crashed.
        self._doubted: dict[str, set[str]] = {}
        self._away: Collection[str] = ()
        self._free: dict[str, _Free] = {}
        #: The nodes that served in the previous epoch, and have not been away since.
        self._served: set[str] = set()
        self._used: list[str] = []
        #: The keys that a call without an answer may have taken.
        self.unknown: set[str] = set()

    def note_held(self, key: str, *, rests: bool = True) -> None:
        self._held[key] = self._epoch + (self._draws.choice(HELD_RESTS) if rests else 0)
        self._doubted[key] = set(self._away)

    def note_free(self, key: str, failed_at: str | None = None) -> None:
        """Enter a key that was released, or whose only acquire failed without effect."""
        if key not in self.unknown:
            self._free[key] = _Free(self._epoch + (1 if failed_at else self._draws.choice(FREE_RESTS)), failed_at)
        if len(self._free) > FREE_MAX:
            del self._free[next(iter(self._free))]

    def note_used(self, key: str) -> None:
        """Remember a released key that no question is planned for."""
        if len(self._used) == USED_MAX:
            del self._used[self._draws.randrange(USED_MAX)]
        self._used.append(key)

    def take_used(self) -> str | None:
        """Return the oldest such key. A replica may treat a key that it knows differently from a new one."""
        key = self._used.pop(0) if len(self._used) > USED_MAX // 2 else None
        return None if key in self.unknown else key

    def note_unknown(self, key: str) -> None:
        self.unknown.add(key)
        self._free.pop(key, None)

    def note_crash(self, nodes: Collection[str]) -> None:
        for key in [key for key, entry in self._free.items() if entry.failed_at in nodes]:
            self.note_unknown(key)
        self._doubt(nodes)

    def note_away(self, nodes: Collection[str]) -> None:
        self._away = nodes
        self._served.difference_update(nodes)
        self._doubt(nodes)

    def _doubt(self, nodes: Collection[str]) -> None:
        for doubted in self._doubted.values():
            doubted.update(nodes)

    def note_refusal(self, key: str, node: str) -> None:
        self._doubted.get(key, set()).discard(node)

    def doubted(self, key: str) -> set[str]:
        """Return the nodes that have not refused a held key since they were away or crashed."""
        return self._doubted[key]

    def nodes_to_ask(self, key: str, serving: Sequence[str]) -> Sequence[str]:
        """Return the nodes through which to ask for a held key.

        Many services log a refusal too. So while a node is away, asking all would make it need a snapshot.
        """
        if not self._away:
            return serving
        return [node for node in serving if node in self._doubted[key]] or [self._draws.choice(serving)]

    def remove(self, key: str) -> None:
        self._held.pop(key, None)
        self._doubted.pop(key, None)
        self._free.pop(key, None)

    def is_held(self, key: str) -> bool:
        return key in self._held

    def is_free(self, key: str) -> bool:
        return key in self._free

    def held(self) -> list[str]:
        """Return the held keys that have rested."""
        return [key for key, due in self._held.items() if due <= self._epoch]

    def free(self, serving: Collection[str]) -> list[str]:
        """Return the free keys that have rested."""
        settled = {None, *self._served.intersection(serving)}
        return [key for key, entry in self._free.items() if entry.due <= self._epoch and entry.failed_at in settled]

    def next_epoch(self, serving: Collection[str]) -> None:
        self._epoch += 1
        self._served = set(serving)

    def end_rests(self) -> None:
        """Let every key be asked for, except those that have only just failed."""
        for key in [key for key, entry in self._free.items() if entry.failed_at and entry.due > self._epoch]:
            del self._free[key]
        self._epoch += max(*HELD_RESTS, *FREE_RESTS)
