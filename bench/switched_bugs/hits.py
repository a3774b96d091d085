"""Collects the *hits* of a run: the moments at which a bug would have taken effect, whether or not it was on.

The nodes log them to a file that Fencepost does not read. It is held open from outside, so that it outlives its
container. That needs root, and an overlay storage driver.
"""

from __future__ import annotations

import contextlib
import math
import re
import uuid
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TextIO

import docker

#: The hits of one bug within this time count once.
EPISODE_S = 2


class HitLogs(contextlib.ExitStack):
    """The logs of the containers that have `recorder` as their variable RECORDER."""

    def __init__(self) -> None:
        super().__init__()
        self.recorder = uuid.uuid4().hex
        self._client = self.enter_context(contextlib.closing(docker.from_env()))
        self._seen: set[str] = set()
        self._of_cluster: defaultdict[str, list[TextIO]] = defaultdict(list)

    def open_new(self) -> None:
        for container in {one["Id"] for one in self._client.api.containers()} - self._seen:
            with contextlib.suppress(docker.errors.NotFound, FileNotFoundError):  # it is ending, or still starting
                found = self._client.api.inspect_container(container)
                if f"RECORDER={self.recorder}" in (found["Config"]["Env"] or ()):
                    path = Path(found["GraphDriver"]["Data"]["UpperDir"], "var/log/probe.log")
                    cluster = re.sub(r"[a-z]+\d[-_\d]*$", "", found["Name"])  # without the node's name
                    self._of_cluster[cluster].append(self.enter_context(path.open()))
                self._seen.add(container)

    def read(self, began_s: float, folder: Path) -> dict[str, list[float]]:
        """Return each bug's hits, in seconds since `began_s` on the monotonic clock. Copy the logs to the folder."""
        hits = defaultdict(list)
        for cluster, logs in enumerate(self._of_cluster.values()):
            lines = [line for log in logs for line in log]
            (folder / f"probe-{cluster}.log").write_text("".join(lines))
            for bug, at_s in episodes(lines):
                hits[bug].append(round(at_s - began_s, 1))
        return hits


def episodes(lines: Iterable[str]) -> Iterator[tuple[str, float]]:
    """Yield the hits in the logs of one cluster.

    A USE is a hit if any node has logged the same MARK before. A STALE is one if a later epoch of its shard has begun.
    """
    events = sorted((float(at), kind, tuple(words)) for at, kind, *words in map(str.split, lines))
    last_reply_s = max((at_s for at_s, kind, _ in events if kind == "REPLY"), default=0)
    marks = set()
    epochs: defaultdict[str, int] = defaultdict(int)
    latest_s: dict[str, float] = {}
    for at_s, kind, words in events:
        if kind == "MARK":
            marks.add(words)
        if kind == "OWN":
            epochs[words[0]] = max(epochs[words[0]], int(words[1]))
        is_stale = kind == "STALE" and epochs[words[1]] > int(words[2])
        is_hit = kind == "HIT" or is_stale or (kind == "USE" and words in marks)
        if is_hit and latest_s.get(words[0], -math.inf) + EPISODE_S < at_s <= last_reply_s:
            latest_s[words[0]] = at_s
            yield words[0], at_s
