"""The races that every search begins with. They are also the seeds of those that it composes."""

from __future__ import annotations

from collections.abc import Mapping

from nemesis.kinds import DISK_STALL
from nemesis.walk import race_steps
from nemesis.walk.race_steps import Race


def _script(*parts: str) -> Race:
    race = race_steps.parse(race_steps.SEPARATOR.join(parts))
    assert race is not None, parts
    return race


#: The first race, which also measures an election.
MEASURING = "depose-unawares"
SCRIPTS: Mapping[str, Race] = {
    # The leader is replaced while it waits for its disk. It gets more calls before it notices, and returns.
    MEASURING: _script(
        "drain leader",  # a client whose call hangs cannot make another
        "disk-stall leader > hurry others > partition leader > await successor",
        "rush leader > wait 200ms > end disk-stall leader",
    ),
    # The leader crashes, and so do the others during their election. They return with different votes.
    "restart-voters": _script(
        "rate quiet",  # a candidate with a shorter log gets no vote anyway
        "kill leader > wait 25-65% > kill others",
        "end kill leader > check leader",  # its first request for votes must meet the others, so nothing waits here
    ),
    # The next leader is cut off after its first grant, and its voters restart. They then meet only the first leader,
    # which has a longer but older log, and may believe that it still leads.
    "lose-new-leader": _script(
        "rate quiet > partition leader > rush leader > flood leader > await grant > await successor",
        "partition successor > kill voters > end partition leader > end kill voters > check voters > wait 200ms",
        "await grant",
    ),
    # The followers lose power in a write, and elect a leader without the only node that has stored it.
    "crash-writing-followers": _script(
        "drain all",  # only the first write reaches a stalled disk, and it must be a grant
        "disk-stall others > rush leader > wait 200ms > kill leader > power-cut others",
        "end disk-stall others > end power-cut others > check others > wait 200ms > await successor",
    ),
    # All nodes crash after snapshots that were taken amid writes. Whichever leads next has restored one.
    "crash-under-load": _script("rate full > wait 4000ms > kill all > rate quiet"),
    # A follower catches up by a snapshot, and then leads.
    "promote-straggler": _script(
        "partition follower > rate full > await snapshot > rate low",
        "end partition follower > check follower > wait 200ms > await service > promote follower",
    ),
    # A round trip takes about as long as an election, so its answers arrive in the next one.
    "delay-votes": _script("delay all > wait 240-400%"),
    # The leader's connections hang until new ones have carried later writes, and then deliver their data.
    "deliver-late": _script("stall leader > wait 0ms > rush leader > await service"),
    # The leader shuts down amid writes, some of which arrive while it hands over.
    "stop-under-load": _script("rate full > wait 200ms > stop leader > rate low"),
    "jump-clock": _script("clock leader > wait 1000ms"),
}
#: The kinds of fault that each script needs. The first is worth running on a disk that cannot stall.
NEEDS: Mapping[str, set[str]] = {name: race_steps.kinds_of(race) for name, race in SCRIPTS.items()}
NEEDS[MEASURING].remove(DISK_STALL)
