"""Works out which release ends which grant, from the calls that `fencepost.watch` recorded.

1. A client's own release ends its newest grant, whatever the outcome: the client has stopped working.
2. A successful release by another client is a hand-over, and ends the holder's grant. Grants made through the same lock
   object are preferred, then grants of the same process. In two cases the hand-over counts only if the holder never
   releases: the holder is in a `with` block, or the other client tried to acquire through its own lock object.
3. A grant that lies within another grant of the same client is nested, and only the outer one is kept. The two may
   instead be separate jobs of one thread if they use different lock objects, or another client releases the outer one.
4. A client may have forgotten a grant if it acquires again after the lease expired or another client got the lock. A
   later surplus release does not end the forgotten grant, since that would invent a long hold.
5. A renewal shows that the holder is working. Its arguments differ between libraries, so the lease becomes unknown.
6. `Condition.wait` ends all of the caller's grants and restores them afterwards. A forced release ends them too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from checker.recordings.calls import Call
from checker.timeline import NANOSECONDS

#: Grants of a key that are considered for a hand-over. Older ones were left to expire.
OPEN_GRANTS_MAX = 64

_BLOCK_METHODS = ("__enter__", "__aenter__", "__exit__", "__aexit__")

_FORCED = "release(force)"

_Client = tuple[int, int]


class RecordedCall(NamedTuple):
    """A call recorded by `fencepost.watch`. `lock` identifies the lock object within its process.

    Versions 1 and 2 of the file format provide only `call`.
    """

    call: Call
    method: str = ""
    lock: int = 0

    @property
    def client(self) -> _Client:
        return self.call.writer, self.call.by

    @property
    def in_block(self) -> bool:
        return self.method in _BLOCK_METHODS

    def same_object(self, other: RecordedCall) -> bool:
        return self.lock == other.lock and self.call.writer == other.call.writer


@dataclass(slots=True, eq=False)
class _Grant:
    use: RecordedCall
    outer: _Grant | None
    release: Call | None = None
    #: Rule 2: the release that counts if no better one follows.
    fallback: Call | None = None
    #: Rule 4: the lease was over, or another client came between, when the client was granted the lock again.
    expired: bool = False
    overtaken: bool = False


@dataclass(slots=True)
class _Key:
    doubts: dict[str, None]
    calls: list[Call] = field(default_factory=list)
    grants: list[_Grant] = field(default_factory=list)
    open: list[_Grant] = field(default_factory=list)
    stacks: dict[_Client, list[_Grant]] = field(default_factory=dict)
    suspended: dict[_Client, list[_Grant]] = field(default_factory=dict)
    handed_over: bool = False
    #: One call of `acquire` or `release`, outside `with`, for each outcome that it had.
    direct: dict[tuple[str, str], RecordedCall] = field(default_factory=dict)
    #: The last acquire of each client.
    attempts: dict[_Client, RecordedCall] = field(default_factory=dict)

    def acquire(self, use: RecordedCall) -> None:
        call = use.call
        self.calls.append(call)
        self.attempts[use.client] = use
        if call.outcome != "ok":
            return
        stack = self.stacks.setdefault(use.client, [])
        outer = stack[-1] if stack else None
        if outer is not None:
            earlier = outer.use.call
            age_s = (_effective(call) - earlier.began) / NANOSECONDS
            outer.expired = earlier.lease_s is not None and age_s >= earlier.lease_s
            outer.overtaken |= self.grants[-1].use.client != use.client
        grant = _Grant(use, outer)
        for grants in (stack, self.grants, self.open):
            grants.append(grant)
        del self.open[:-OPEN_GRANTS_MAX]

    def release(self, use: RecordedCall) -> None:
        call = use.call
        call.grant = None
        attempt = self.attempts.get(use.client)
        if use.in_block and attempt is not None and attempt.in_block and attempt.call.outcome == "fail":
            del self.attempts[use.client]  # this block was entered without the lock
            return
        self.calls.append(call)
        grant = self._grant_for(use)
        if grant is None:
            if self.handed_over:
                self.doubt(use, "was released by a client that had not acquired it, and later released again")
            return
        held = grant.use
        if held.client != use.client:
            if not use.in_block and call.outcome != "ok":
                if held.same_object(use):
                    held.call.over = call.began  # this may have been the holder, on a pool's thread
                return
            competed = attempt is not None and attempt.same_object(use) and not held.same_object(use)
            if competed or (held.in_block and not use.in_block):
                grant.fallback = grant.fallback or call
                return
            self.handed_over = True
        elif not use.in_block and (grant.expired or (grant.overtaken and call.outcome != "ok")):
            return
        self._close(grant, call)
        if use.method == _FORCED:
            for outer in [one for one in self.stacks[held.client] if one.use.same_object(use)]:
                self.calls.append(replace(call))
                self._close(outer, self.calls[-1])

    def renew(self, use: RecordedCall) -> None:
        if (grant := self._grant_for(use)) is None:
            return
        if use.call.outcome == "ok" and use.call.writer == grant.use.call.writer:
            grant.use.call.last_seen = use.call.began
        while grant is not None and not grant.expired and grant.use.call.lease_s is not None:
            grant.use.call.lease_s, grant = None, grant.outer

    def suspend(self, use: RecordedCall) -> None:
        self.suspended[use.client] = grants = list(self.stacks.get(use.client, ()))
        for grant in grants:
            self.calls.append(replace(use.call, f="release"))
            self._close(grant, self.calls[-1])

    def resume(self, use: RecordedCall) -> None:
        for level, grant in enumerate(self.suspended.pop(use.client, ())):
            self.acquire(grant.use._replace(call=replace(use.call, f="acquire", grant=f"{use.call.grant}.{level}")))

    def other(self, use: RecordedCall) -> None:
        self.doubt(use, f"was used through {use.method}(), which may acquire or release it unrecorded")
        if (grant := self._grant_for(use)) is not None and grant.use.same_object(use):
            self.calls.append(replace(use.call, f="release", outcome="info", error=use.method))
            self._close(grant, self.calls[-1])

    def doubt(self, use: RecordedCall, what: str) -> None:
        self.doubts[f"key {use.call.key!r} {what}"] = None

    def _grant_for(self, use: RecordedCall) -> _Grant | None:
        own = self.stacks.get(use.client, [])[-OPEN_GRANTS_MAX:]
        return max(
            chain(reversed(own), reversed(self.open)),
            key=lambda grant: (
                grant.use.same_object(use),
                grant.use.client == use.client,
                grant.use.call.writer == use.call.writer,
            ),
            default=None,
        )

    def _close(self, grant: _Grant, release: Call) -> None:
        grant.release, release.grant = release, grant.use.call.grant
        stack = self.stacks[grant.use.client]
        stack.pop(-1 if stack[-1] is grant else stack.index(grant))
        if grant in self.open:
            self.open.remove(grant)

    def outermost(self) -> Iterable[Call]:
        for grant in self.grants:
            if grant.release is None and grant.fallback is not None:
                grant.fallback.grant = grant.use.call.grant
        for grant in filter(_may_be_another_job, self.grants):
            self.doubt(grant.use, "was granted twice to one thread, which is reentrancy or two jobs holding it at once")
        if self.direct.keys() >= {("acquire", "fail"), ("release", "ok")} and ("acquire", "ok") not in self.direct:
            self.doubt(
                self.direct["release", "ok"],
                "was released but never granted: if its acquire returns None on success, watch it with"
                " granted=lambda _: True",
            )
        nested = {grant.use.call.grant for grant in self.grants if _is_nested(grant)}
        return (call for call in self.calls if call.grant not in nested)


def _is_nested(grant: _Grant) -> bool:
    outer = grant.outer
    if outer is None or outer.release is None or grant.release is None:
        return False
    own = (outer.release.writer, outer.release.by) == outer.use.client
    return own and outer.release.began >= grant.release.began


def _may_be_another_job(grant: _Grant) -> bool:
    outer = grant.outer
    if outer is None or outer.release is None or outer.expired or outer.release.began <= _effective(grant.use.call):
        return False
    return not outer.use.same_object(grant.use) or (outer.release.writer, outer.release.by) != outer.use.client


def _effective(call: Call) -> int:
    """Return the time (ns) at which a call takes effect for its client: an acquire's end, or another call's start."""
    return call.ended if call.ended is not None and call.f in ("acquire", "resume") else call.began


def _steps(use: RecordedCall) -> Iterable[RecordedCall]:
    if use.call.f != "wait":
        return (use,)
    suspend = use._replace(call=replace(use.call, f="suspend", outcome="info"))
    # `wait` holds the lock again even when it times out or raises.
    resume = use._replace(call=replace(use.call, f="resume", outcome="ok", error=None))
    return (suspend,) if use.call.ended is None else (suspend, resume)


_HANDLERS = {step.__name__: step for step in (_Key.acquire, _Key.release, _Key.renew, _Key.suspend, _Key.resume)}


def paired(uses: Iterable[RecordedCall], to_wall: Callable[[int], int]) -> tuple[list[Call], tuple[str, ...]]:
    """Return the acquires and releases, each release naming its grant, and warnings about calls that were ambiguous."""
    doubts: dict[str, None] = {}
    keys: dict[str, _Key] = {}
    steps = (step for use in uses for step in _steps(use))
    for use in sorted(steps, key=lambda use: _effective(use.call) + to_wall(use.call.writer)):
        if use.call.key not in keys:
            keys[use.call.key] = _Key(doubts)
        if not use.in_block:
            keys[use.call.key].direct[use.call.f, use.call.outcome] = use
        _HANDLERS.get(use.call.f, _Key.other)(keys[use.call.key], use)
    return [call for key in keys.values() for call in key.outermost()], tuple(doubts)
