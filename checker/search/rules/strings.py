"""Decides linearizability of a string with put and append, where each read reveals the order of the appends.

A *piece* is a value that was put or appended. If no piece is a prefix of another, a string splits into pieces in only
one way: first the put that it started from, then the appends. All reads between two puts (a *reign* in
`checker.search.rules.value_periods`) are therefore prefixes of the longest of them, and each of its pieces begins a
new version of the string.

Several calls may write the same piece, as happens when clients keep their own counters. Most violations show in the
reads alone, so the first pass ignores those calls. The second pass tries the possible writers of each repeated piece
separately, which rules out most assignments. The last pass tries the combinations of those that remain.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, islice, pairwise, permutations, product
from math import perm

from checker.search.calls import Call
from checker.search.models import Model
from checker.search.rules.contradiction import Contradiction
from checker.search.rules.value_periods import ValuePeriod, judge

#: The most assignments of writers to equal pieces that are tried, for one piece and for all together.
ASSIGNMENTS_MAX = 64

#: Characters of a piece that a reason shows.
SHOWN_MAX = 40


@dataclass(slots=True)
class _Growth:
    """The reads of a string between one put and the next.

    `root` is the first of the two puts, or None at the start of the history. `pieces` is the longest read, split into
    the values that were put and appended.
    """

    root: Call | None
    reads: list[Call] = field(default_factory=list)
    pieces: list[str] = field(default_factory=list)
    #: The reads of each version, from the empty text on.
    shown: list[list[Call]] = field(default_factory=list)


#: An occurrence of a piece: the index of its `_Growth`, and its index there.
Place = tuple[int, int]


def decide(calls: Sequence[Call], _: Model) -> bool | Contradiction | None:
    """Decide a string's history; see `checker.search.rules.decide`."""
    writers: dict[str, list[Call]] = {}
    reads: list[Call] = []
    for call in calls:
        if call.f != "get":
            writers.setdefault(str(call.value), []).append(call)
        elif call.outcome == "ok":
            reads.append(call)
    if "" in writers or any(other.startswith(one) for one, other in pairwise(sorted(writers))):
        return None
    texts = _Texts(writers, frozenset())
    found = texts.decide(reads)
    if isinstance(found, Contradiction) and texts.doubtful:
        # A first piece may be an append to the empty string instead of an equal put. Mixed cases are not tried.
        others = islice(_subsets(sorted(texts.doubtful)), 1, ASSIGNMENTS_MAX)
        return True if any(_Texts(writers, some).decide(reads) is True for some in others) else None
    return found


def _subsets(pieces: Sequence[str]) -> Iterator[frozenset[str]]:
    return (frozenset(some) for count in range(len(pieces) + 1) for some in combinations(pieces, count))


def _all_of(refused: Sequence[Contradiction], among: Sequence[Call] = ()) -> Contradiction:
    """Merge several contradictions into one, with the first one's reason and the calls of all.

    Each comes from a different guess at which call wrote a value that was written more than once.
    """
    if len(refused) == 1:
        return refused[0]
    calls = [call for one in refused for call in one.calls]
    return Contradiction.of(f"{refused[0].reason}, whichever call wrote each repeated value", *calls, *among)


class _Texts:
    def __init__(self, writers: Mapping[str, list[Call]], grown_from_empty: frozenset[str]) -> None:
        self._writers = writers
        self._from_empty = grown_from_empty
        #: First pieces that were both put and appended.
        self.doubtful: set[str] = set()
        self._lengths = sorted({len(text) for text in writers})
        self._grown = [_Growth(None)]
        self._places: dict[str, list[Place]] = {}

    def decide(self, reads: Sequence[Call]) -> bool | Contradiction | None:
        """Return True if the reads are linearizable, a contradiction if they are not, or None if undecided.

        If a read starts with a value in `grown_from_empty`, that value counts as appended to the empty string, not put.
        """
        if any(len(_puts(calls)) > 1 for calls in self._writers.values()):
            return None
        return self._read(reads) or self._judge_all()

    def _read(self, reads: Sequence[Call]) -> Contradiction | None:
        """Group the reads by the put that they start with, and split each into the values appended after it.

        Return a contradiction if that is impossible.
        """
        by_root: dict[str, _Growth] = {}
        for call in reads:
            text = call.result or ""
            first = self._piece(text, 0) if isinstance(text, str) else None
            if first is None and text != "":
                return Contradiction.of("a read returned text that was never written", call)
            self._growth_of(first, by_root).reads.append(call)
        for number, growth in enumerate(self._grown):
            wrong = self._cut(growth)
            if wrong is not None:
                return wrong
            for at, piece in enumerate(growth.pieces):
                if at or growth.root is None:
                    self._places.setdefault(piece, []).append((number, at))
        for piece, places in self._places.items():
            appends = [call for call in self._writers[piece] if call.f == "append"]
            if len(places) > len(appends):
                times = "never" if not appends else "once" if len(appends) == 1 else f"{len(appends)} times"
                reason = f"{piece[:SHOWN_MAX]!r} occurs {len(places)} times in reads, but was appended {times}"
                return Contradiction.of(reason, *(self._grown[number].reads[-1] for number, _ in places))
        return None

    def _piece(self, text: str, start: int) -> str | None:
        """Return the put or appended value that occurs in `text` at offset `start`, if any."""
        parts = (text[start : start + length] for length in self._lengths)
        return next((part for part in parts if part in self._writers), None)

    def _growth_of(self, first: str | None, by_root: dict[str, _Growth]) -> _Growth:
        puts = [] if first is None or first in self._from_empty else _puts(self._writers[first])
        if first is None or not puts:
            return self._grown[0]
        if len(self._writers[first]) > len(puts):
            self.doubtful.add(first)
        if first not in by_root:
            by_root[first] = _Growth(puts[0])
            self._grown.append(by_root[first])
        return by_root[first]

    def _cut(self, growth: _Growth) -> Contradiction | None:
        growth.reads.sort(key=_length)
        longest: str = growth.reads[-1].result or "" if growth.reads else ""
        at = 0
        ends = {0: 0}
        while at < len(longest):
            piece = self._piece(longest, at)
            if piece is None:
                return Contradiction.of("part of the text that a read returned was never written", growth.reads[-1])
            growth.pieces.append(piece)
            at += len(piece)
            ends[at] = len(growth.pieces)
        growth.shown = [[] for _ in range(len(growth.pieces) + 1)]
        for call in growth.reads:
            text = call.result or ""
            if not longest.startswith(text) or len(text) not in ends:
                return Contradiction.of("neither of two reads can be the other plus appends", call, growth.reads[-1])
            growth.shown[ends[len(text)]].append(call)
        return None

    def _judge_all(self) -> bool | Contradiction | None:
        """Return True if the reads are linearizable, a contradiction if they are not, or None if undecided.

        If several calls wrote the same value, try each of them as the source of that value.
        """
        known: dict[Place, Call] = {}
        unseen: list[Call] = []
        doubtful: list[str] = []
        for piece, writers in self._writers.items():
            appends = [call for call in writers if call.f == "append"]
            places = self._places.get(piece, [])
            if places and len(appends) > 1:
                doubtful.append(piece)
            elif places:
                known[places[0]] = appends[0]
            else:
                unseen += appends
            unseen += [call for call in writers if call.f == "put" and not self._is_root(call)]
        found = self._judge(known, unseen)
        if found is not True or not doubtful:
            return found
        ways = []
        for piece in doubtful:
            if perm(len(self._writers[piece]), len(self._places[piece])) > ASSIGNMENTS_MAX:
                return None
            fitting, refused = [], []
            for way in self._ways(piece):
                found = self._judge({**known, **way[0]}, [*unseen, *way[1]])
                if isinstance(found, Contradiction):
                    refused.append(found)
                else:
                    fitting.append(way)
            if not fitting:
                return _all_of(refused, self._writers[piece])
            ways.append(fitting)
        for number, chosen in enumerate(product(*ways)):
            if number == ASSIGNMENTS_MAX:
                return None
            together = {place: call for way in chosen for place, call in way[0].items()}
            if self._judge({**known, **together}, [*unseen, *(call for way in chosen for call in way[1])]) is True:
                return True
        return None

    def _is_root(self, put: Call) -> bool:
        return any(growth.root is put for growth in self._grown)

    def _ways(self, piece: str) -> Iterator[tuple[dict[Place, Call], list[Call]]]:
        """Yield each assignment of append calls to the occurrences of `piece` in the reads, and the calls left over."""
        appends = [call for call in self._writers[piece] if call.f == "append"]
        places = self._places[piece]
        for chosen in permutations(appends, len(places)):
            yield dict(zip(places, chosen, strict=True)), [call for call in appends if call not in chosen]

    def _judge(self, written: Mapping[Place, Call], unseen: Sequence[Call]) -> bool | Contradiction:
        reigns = []
        for number, growth in enumerate(self._grown):
            blocks = [growth.shown[0]]
            for at, reads in enumerate(growth.shown[1:]):
                writer = growth.root if at == 0 and growth.root is not None else written.get((number, at))
                blocks += [[writer] if writer is not None else [], reads]
            name = "the empty text"
            if growth.root is not None:
                name = f"the text that began with {str(growth.root.value)[:SHOWN_MAX]!r}"
            witness = growth.reads[-1] if growth.reads else None
            reigns.append(ValuePeriod(name, [block for block in blocks if block], growth.root is None, witness))
        # An unobserved append of unknown outcome need not have happened.
        reigns += [ValuePeriod(call.brief(), [[call]], unseen=True) for call in unseen if call.outcome == "ok"]
        return judge(reigns)


def _puts(calls: Sequence[Call]) -> list[Call]:
    return [call for call in calls if call.f == "put"]


def _length(call: Call) -> int:
    return len(call.result or "")
