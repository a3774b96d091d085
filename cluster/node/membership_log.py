"""Tracks the cluster memberships in a node's log. The last is in effect, committed or not (Ongaro 2014, 4.1)."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.node.log_commands import Configure
from cluster.node.members import Members
from cluster.node.raftlog import Entry


@dataclass(frozen=True, slots=True)
class ConfigurationEntry:
    index: int
    members: Members


class Configurations:
    """The configuration history, starting with `members` at log index `index` (0 for the initial one)."""

    def __init__(self, index: int, members: Members) -> None:
        self._all = [ConfigurationEntry(index, members)]

    @property
    def newest(self) -> ConfigurationEntry:
        return self._all[-1]

    def note(self, entry: Entry) -> None:
        """Track a newly appended entry if it changes the configuration."""
        if isinstance(entry.command, Configure):
            self._all.append(ConfigurationEntry(entry.index, entry.command.members))

    def at(self, index: int) -> Members:
        """Return the configuration in effect at `index`."""
        return next(one.members for one in reversed(self._all) if one.index <= index)

    def cut_from(self, index: int) -> None:
        """Drop the configurations from `index` on, after the log was truncated there."""
        while self._all[-1].index >= index:
            self._all.pop()

    def forget_before(self, index: int) -> None:
        """Drop the configurations that apply only to entries before `index`."""
        while len(self._all) > 1 and self._all[1].index <= index:
            del self._all[0]

    def replace(self, index: int, members: Members, *, keep_later: bool) -> None:
        """Reset the configuration history to `members`, from a snapshot at log index `index`.

        With `keep_later`, keep the configurations after that index.
        """
        later = [one for one in self._all if one.index > index] if keep_later else []
        self._all = [ConfigurationEntry(index, members), *later]
