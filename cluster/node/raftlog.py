"""The in-memory Raft log: the entries after the base index, up to which a snapshot covers the log.

Indices start at 1; index 0 stands for "before everything" and has term 0.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from cluster.node.log_commands import Command
from cluster.node.message_base import Message
from cluster.node.request_origins import Origin


class Entry(Message, frozen=True):
    """A log entry. `origin` identifies the client request behind it, if any."""

    index: int
    term: int
    command: Command
    origin: Origin | None = None


class RaftLog:
    def __init__(self, entries: Iterable[Entry] = (), base_index: int = 0, base_term: int = 0) -> None:
        self.base_index = base_index
        self.base_term = base_term
        self._entries: list[Entry] = list(entries)
        self.last_index = base_index + len(self._entries)  # cached for speed

    @property
    def last_term(self) -> int:
        return self._entries[-1].term if self._entries else self.base_term

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at `index`, or None if it is absent or compacted."""
        if self.base_index < index <= self.last_index:
            return self._entries[index - self.base_index - 1].term
        return self.base_term if index == self.base_index else None

    def between(self, first: int, last: int) -> Sequence[Entry]:
        """Return the entries from `first` to `last` inclusive. `first` must be after the base."""
        assert first > self.base_index, (first, self.base_index)
        return self._entries[first - self.base_index - 1 : last - self.base_index] if first <= last else ()

    def append(self, entry: Entry) -> None:
        assert entry.index == self.last_index + 1, (entry.index, self.last_index)
        self._entries.append(entry)
        self.last_index = entry.index

    def cut_from(self, index: int) -> None:
        """Drop the entry at `index` and everything after it."""
        del self._entries[index - self.base_index - 1 :]
        self.last_index = self.base_index + len(self._entries)

    def compact(self, index: int) -> None:
        """Drop everything up to `index`, which becomes the base."""
        term = self.term_at(index)
        assert term is not None, (index, self.base_index, self.last_index)
        del self._entries[: index - self.base_index]
        self.base_index, self.base_term = index, term

    def start_at(self, index: int, term: int) -> None:
        """Discard all entries, because a snapshot has replaced them, and continue after the snapshot's index."""
        self._entries.clear()
        self.base_index, self.base_term = index, term
        self.last_index = index

    def first_of_term_at(self, index: int) -> int:
        """Return the first index after the base that has the same term as the entry at `index`."""
        at = index - self.base_index
        term = self._entries[at - 1].term
        while at > 1 and self._entries[at - 2].term == term:
            at -= 1
        return self.base_index + at
