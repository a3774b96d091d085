"""Finds the call and the request at fault in a run that violated a claim, from its history and its wire log."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import takewhile

from msgspec.structs import replace

from checker import Finding, Promises
from checker.claims import availability, fencing, release_answers
from checker.claims.catalog import EXCLUSION, OF_SEVERAL
from checker.error_reasons import Reason
from checker.faults.affected_clients import CLIENT
from checker.faults.fault_scope import DELAYING_FAULTS
from checker.faults.traits import traits
from checker.history import OPEN, Event, History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST, refused
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault
from cluster.libraries.call_options import FORK
from cluster.wire.log import Record
from fencepost.results import request_effects as effects
from fencepost.results.diagnosis.exchanges import Exchanges
from fencepost.results.diagnosis.exchanges import end_of as end_of
from fencepost.results.diagnosis.exchanges import start_of as start_of
from fencepost.results.request_effects import AFTERMATH, OVERWRITES
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_KILL

#: A lease that is rounded to whole seconds falls short by any time up to this.
ROUNDING_NS = NANOSECONDS
#: A server may notice this late that a lease has expired.
_EXPIRY_LAG_NS = 700_000_000
#: The `f` that stands for the orderly end of a client's process.
EXIT = "exit"
#: What a reader calls a call, where that is not its `f`.
_CALL_NAMES = {LOST: "check of its lock", FORK: "release in a forked child", "drop": "garbage collection"}


def _as_exit(event: Event) -> Event:
    """Return the start or the end of a fault that lets a client exit as that client's event, and any other as it is."""
    value = event.value or {}
    if event.f != CLIENT_KILL or value.get("action") not in ("inject", "injected") or not value.get("targets"):
        return event
    if not (value.get("detail") or {}).get("shape"):  # SIGKILL runs no code
        return event
    return replace(event, process=value["targets"][0], type="invoke" if value["action"] == "inject" else "ok", f=EXIT)


class Blame(Exchanges):
    """The evidence around one finding. Times are ns since the start of the run."""

    def __init__(
        self,
        finding: Finding,
        history: History,
        wire: Sequence[Record],
        clients: int,
        *,
        on_files: bool = False,
        promises: Promises | None = None,
    ) -> None:
        super().__init__(history, wire, clients)
        self.on_files = on_files or any(record.file for record in wire)
        self.finding = finding
        self.details = finding.details
        self.promises = promises
        self.stale_token = self.details.stale_token
        cited = {one.index for one in finding.operations}
        #: The calls that the finding cites, in the order in which they ended.
        self.cited = sorted((one for one in history.operations if one.index in cited), key=end_of)
        self.grants = [one for one in self.cited if (one.f, one.outcome) == ("acquire", "ok")]

    @cached_property
    def timeline(self) -> Timeline:
        return Timeline.of(self.history.events)

    def named(self, call: Operation) -> str:
        """Return a call's name for a sentence, such as "client 1's release"."""
        other_lock = " of another lock" if call.key and self.finding.key not in (None, call.key) else ""
        action = "drop" if call.value.get("drops") else call.f
        return f"client {self.client(call)}'s {_CALL_NAMES.get(action, action)}{other_lock}"

    @cached_property
    def unwritten_grant(self) -> Operation | None:
        """The first of the overlapping grants that the server never made."""
        if self.overlap is None or len(set(map(self.client, self.overlap))) == 1:  # a nested acquire need not write
            return None
        return next(filter(self.is_unwritten, self.overlap), None)

    def is_outdated(self, request: Record) -> bool:
        """Return whether another client acquired and released the lock between a request's call and the violation."""
        call = self.sender(request)
        since = max(self.arrival(request) or request.time, 0 if call is None else call.last_time)
        first = self.cited[0]
        calls = (other for other in self.history.by_key[first.key] if since < start_of(other) < start_of(first))
        done = {
            other.f for other in calls if other.outcome == "ok" and client_name(self.client(other)) != request.client
        }
        return done >= {"acquire", "release"}

    @cached_property
    def faults(self) -> list[Fault]:
        """The faults that took effect, and began before the violation was complete."""
        end_s = max((call.last_time for call in self.cited), default=OPEN) / NANOSECONDS
        return [fault for fault in self.timeline.faults if fault.took_effect and fault.start_s < end_s]

    @cached_property
    def server_faults(self) -> list[Fault]:
        return [fault for fault in self.faults if traits(fault.kind).group != "clients"]

    @cached_property
    def overlap(self) -> tuple[Operation, Operation] | None:
        """The last two of the grants that were held at once, in the order in which the server made them."""
        if self.finding.claim not in EXCLUSION or len(self.grants) < 2 or self.stale_token:
            return None
        holder, rival = sorted(self.grants[-2:], key=self.decided)
        return holder, rival

    @cached_property
    def refusals(self) -> list[Operation]:
        """The acquires that were refused between the two grants of the overlap."""
        if self.overlap is None:
            return []
        holder, rival = self.overlap
        calls = filter(refused, self.history.by_key[holder.key])
        between = (call for call in calls if end_of(holder) < start_of(call) and end_of(call) < self.decided(rival))
        return [call for call in between if call.f == "acquire" and self.client(call) != self.client(holder)]

    @cached_property
    def held_until(self) -> int:
        """The last time at which the first grant of the overlap is known to have excluded others."""
        return max(map(start_of, self.refusals), default=0 if self.overlap is None else self.decided(self.overlap[0]))

    @cached_property
    def process_events(self) -> list[Operation]:
        """What clients did besides calling the lock, such as a fork or an exit, in the form of calls."""
        begun: dict[int, Event] = {}
        found = []
        for event in map(_as_exit, self.history.events):
            if (name := re.fullmatch(rf"{CLIENT}(\d+)", str(event.process))) is None:
                continue
            number = int(name[1])
            if event.type == "invoke":
                begun[number] = event
            elif (invoke := begun.pop(number, None)) is not None and event.type != "fail":
                place = invoke, event, invoke.index, event.index
                found.append(Operation(*place, number, event.f, event.key or "", event.type, None, event.error, None))
        return found

    @cached_property
    def interventions(self) -> list[Operation]:
        """The calls that can have ended the first grant of the overlap, after it was last seen to exclude others."""
        if self.overlap is None:
            return []
        holder, rival = self.overlap
        # A background renewal may look like the acquire's last request, and be answered after it has returned.
        end = min(self.decided(rival), end_of(rival))
        found = []
        for call in (*self.history.operations, *self.process_events):
            if call.f == "acquire" or call.reason is Reason.STAGED or not self.held_until < start_of(call) < end:
                continue
            own = self.client(call) == self.client(holder)
            if call.key not in (holder.key, "") or (call.f == LOST and not own):
                continue
            # A holder can end its grant without a request: it can stop its renewals, or close a file.
            silent = own and (call.f != LOST or self.on_files)
            if silent or not self.wire or not all(map(self.changed_nothing, self.lock_requests(call))):
                found.append(call)
        return sorted(found, key=start_of)

    @cached_property
    def late_call(self) -> tuple[Operation, int] | None:
        """The last release or renewal before the overlap that succeeded after its lease, and how late it was (ns)."""
        if self.overlap is None or self.promises is None or self.promises.lease != "ends":
            return None
        ends: dict[int, int] = {}
        found = None
        for call in self.history.by_key[self.overlap[1].key]:
            if call.outcome != "ok" or call.f == LOST or call.end > self.overlap[1].index:
                continue
            if call.f != "acquire" and (late_ns := start_of(call) - ends.get(self.client(call), OPEN)) > 0:
                found = call, late_ns
            ends[self.client(call)] = end_of(call) + call.lease_ns if call.lease_ns else OPEN
        return found

    @cached_property
    def spent_wait(self) -> Operation | None:
        """The grant that ended one lease after its acquire began to wait, rather than after it got the lock."""
        if self.overlap is None or self.finding.claim in OF_SEVERAL or self.unwritten_grant:
            return None
        holder, rival = self.overlap
        if not holder.lease_ns or not holder.value.get("wait_ms") or self.shape == "race":
            return None
        granted = self.decided(holder)
        if any(call.key == holder.key for call in self.interventions):
            return None
        if any(fault.start_s * NANOSECONDS > self.held_until for fault in self.faults):
            return None
        expiry = start_of(holder) + holder.lease_ns
        outlasted = bool(self.refusals) and self.held_until > expiry + _EXPIRY_LAG_NS
        # After a wait of more than a lease, any loss would fit, and a session has many other ways to end.
        vague = expiry < granted and self.details.endless
        fits = expiry < self.decided(rival) < granted + holder.lease_ns - ROUNDING_NS
        return holder if fits and not outlasted and not vague else None

    @cached_property
    def late_renewal(self) -> Operation | None:
        """The first renewal that succeeded although its lease had run out, and another client had acquired the lock.

        The checker names the first that began so late. An earlier one whose write was still under way has given the
        lock back to its old holder, and then even a careful renewal succeeds.
        """
        if (position := self.details.late_renewal) is None and self.details.crossed_renewal is None:
            return self.stale_grant_renewal
        cited = [one for one in self.history.operations if one.index in (*self.details.renewals, position)]
        lost = OPEN if self.overlap is None else self.decided(self.overlap[1])
        overtaken = (one for one in cited if any((self.arrival(write) or 0) > lost for write in self.writes(one)))
        return next(overtaken, None if position is None else next(reversed(cited), None))

    @cached_property
    def stale_grant_renewal(self) -> Operation | None:
        """The renewal of a grant that had expired, and passed to another client, before its own client learned of it.

        Any lease allows such a late answer. The history shows it as the second grant, and only requests as the first.
        """
        if self.overlap is None or self.details.endless or self.unwritten_grant or self.finding.claim in OF_SEVERAL:
            return None
        holder, rival = self.overlap
        has_expired = start_of(holder) + (holder.lease_ns or OPEN) <= self.decided(rival)
        if not has_expired or end_of(holder) < end_of(rival):
            return None
        renewals = calls_by_grant(self.history.by_key[holder.key], ("renew",)).get(holder.index, ())
        return next((call for call in renewals if call.outcome == "ok"), None)

    @cached_property
    def last_holder(self) -> Operation | None:
        """The acquire that last took, or may have taken, a lock that then could not be acquired."""
        if self.finding.claim != availability.CLAIM or not self.cited:
            return None
        asked = self.cited[-1]
        earlier = [one for one in self.history.by_key[asked.key] if one.f == "acquire" and end_of(one) < end_of(asked)]
        granted = (one for one in reversed(earlier) if one.outcome == "ok")
        return next((one for one in self.cited[:-1] if one.f == "acquire"), None) or next(granted, None)

    @cached_property
    def last_release(self) -> Operation | None:
        """The first release of `last_holder`'s client after that acquire. A client's death is recorded as one too."""
        if (holder := self.last_holder) is None:
            return None
        calls = self.history.by_key[holder.key]
        later = (one for one in calls if holder.end < one.index and start_of(one) <= end_of(self.cited[-1]))
        return next((one for one in later if one.f == "release" and self.client(one) == self.client(holder)), None)

    @cached_property
    def failed_release(self) -> Record | None:
        """The last request of a release that reported success and left the lock held, if that request failed."""
        release = self.last_release
        if release is None or release.outcome != "ok" or (request := self.last_request(release)) is None:
            return None
        return request if self.failed(request, release) else None

    @property
    def swallowed_error(self) -> Record | None:
        """The last request of the call at fault, if that call succeeded although the server itself sent an error."""
        request = self.last_request(self.call) if self.call is not None and self.call.outcome == "ok" else None
        is_own = request is not None and request is not self.targeted and not request.file
        return request if request and is_own and effects.is_error(self.reply(request)) else None

    @cached_property
    def stray_unlock(self) -> Record | None:
        """The unlock that left a session's lock held, because it was sent on another connection."""
        if self.finding.claim not in (availability.CLAIM, release_answers.CLAIM) or not self.cited:
            return None
        last = self.cited[-1]
        calls = [call for call in self.history.by_key[last.key] if start_of(call) <= end_of(last)]
        grants = [call for call in calls if (call.f, call.outcome) == ("acquire", "ok") and call is not last]
        # A session can take its own lock again, so each of the last holder's grants may be the one that remains.
        for grant in takewhile(lambda call: self.client(call) == self.client(grants[-1]), reversed(grants)):
            own = (call for call in calls if grant.end < call.index and self.client(call) == self.client(grant))
            release = next((call for call in own if call.f == "release"), None)
            if release is None or any(
                traits(fault.kind).closes for fault in self.timeline.active(grant.end, release.index)
            ):
                continue  # a client that has lost its connection can only use another
            if (unlock := self.unlock_elsewhere(grant, release)) is not None:
                return unlock
        return None

    @cached_property
    def second_creation(self) -> Record | None:
        """The operation with which the second holder created the first one's lock file again, without an error."""
        if self.overlap is None:
            return None
        creations = []
        for grant in self.overlap:
            writes = [one for one in self.writes(grant) if not self.is_harmless(one) and effects.verb(one) != "write"]
            if len(writes) != 1 or not writes[0].file or effects.verb(writes[0]) != "create":
                return None
            creations.append(writes[0])
        first, second = sorted(creations, key=lambda request: self.arrival(request) or OPEN)
        if first.label != second.label or "ID" in effects.file_name(first):
            return None
        since, until = self.arrival(first) or 0, self.reply_arrival(second) or OPEN
        requests = [record for record in self.wire if record.kind == "request"]
        if any(effects.takes_kernel_lock(one) or effects.verb(one) == "read" for one in requests):
            return None  # then it is not the file's existence that is the lock
        if any(one.label == first.label and self.declined(one) for one in requests):
            return None  # the creation is exclusive already
        removals = filter(effects.is_removal, requests)
        return (
            None
            if any(one.time <= until and since <= (self.reply_arrival(one) or OPEN) for one in removals)
            else second
        )

    @cached_property
    def foreign_write(self) -> Record | None:
        """A former holder's renewal that overwrote its successor's lock, which its correct release could then free."""
        release = self._release_of_lost_grant
        if release is None or (call := self.sender(release)) is None:
            return None
        # A release that is one plain command checks no owner, so it needs no help.
        if [one.label for one in self.requests(call) if one.label not in AFTERMATH] in (["DEL"], ["UNLINK"]):
            return None
        for one in self.wire:
            overwrites = (one.kind, one.client) == ("request", release.client) and one.label in OVERWRITES
            if (
                overwrites
                and self.reply(one) == "OK"
                and end_of(self.grants[0]) < (self.arrival(one) or 0) < start_of(call)
            ):
                sender = self.sender(one)
                if sender is None or (sender.f, sender.key) == ("renew", call.key):
                    return one
        return None

    @property
    def suspected_release(self) -> Record | None:
        """Another client's release request during the lost grant, whatever its effect. Bug IDs are named after it."""
        write = self.foreign_write  # one that was sent before the grant, and delayed, keeps its released ID
        return None if write and write.time > end_of(self.grants[0]) else self._release_of_lost_grant

    @cached_property
    def foreign_release(self) -> Record | None:
        """The request of another client's release that can have ended the lost grant."""
        # There was nothing to free, or only a token is wrong, and any number of holders may lie between its grants.
        if self.unwritten_grant is not None or self.finding.claim == fencing.CLAIM:
            return None
        if self.foreign_write or (suspect := self.suspected_release) is None:
            return self.stale_removal
        call = self.sender(suspect)
        earlier = (request for request in (self.writes(call) if call else ()) if request.index < suspect.index)
        during = (request for request in earlier if (self.arrival(request) or 0) > end_of(self.grants[0]))
        return next((one for one in (suspect, *during) if not self.changed_nothing(one)), None)

    def removals(self, grant: Operation) -> list[Record]:
        """Return the operations with which other clients removed a file that marked a grant, up to the violation."""
        made, found = self.files_left_by(grant), []
        for request in filter(effects.is_removal, self.wire):
            name = effects.file_name(request)
            # Each client has its own file with an ID in its name.
            if "ID" in name or request.client == client_name(self.client(grant)) or not self.changed_lock(request):
                continue
            is_of_this_lock = (self.sender(request) or grant).key == grant.key
            if is_of_this_lock and made.get(name, OPEN) < (self.arrival(request) or 0) < end_of(self.grants[-1]):
                found.append(request)
        return sorted(found, key=lambda request: self.arrival(request) or 0)

    @cached_property
    def stale_removal(self) -> Record | None:
        """The operation with which a former holder's release removed the file that marked its successor's grant."""
        if self.overlap is None:
            return None
        holder, rival = self.overlap
        for request in self.removals(holder):
            call = self.sender(request) or rival
            is_of_former = call.f == "release" and self.client(call) != self.client(rival)
            if is_of_former and end_of(holder) < (self.arrival(request) or 0):
                return request
        return None

    @cached_property
    def late_removal(self) -> Record | None:
        """A removal of the first holder's file that had begun before that file was made."""
        if self.overlap is None:
            return None
        made = self.files_left_by(self.overlap[0])
        return next(
            (one for one in self.removals(self.overlap[0])[:1] if one.time < made[effects.file_name(one)]), None
        )

    @cached_property
    def _release_of_lost_grant(self) -> Record | None:
        """Another client's release request that reached the server during a grant, which then proved to be lost.

        The proof is an overlapping grant, or the answer to its holder's own release. Of several requests it is the
        last one, but a release that reported that it freed nothing is the least likely.
        """
        answered = self.finding.claim == release_answers.CLAIM and len(self.grants) == 1
        if (len(self.grants) < 2 and not answered) or self.stale_token:
            return None
        holders = set(map(self.client, self.cited if answered else self.grants))
        first, last = end_of(self.grants[0]), end_of(self.cited[-1] if answered else self.grants[-1])
        must_be_stale = answered or self.finding.claim in OF_SEVERAL
        between = [
            (call.outcome != "fail", arrival, request.index, request)
            for call, request, arrival in self._release_requests(self.grants[0].key, holders)
            if first <= arrival <= last and (not must_be_stale or self._is_stale(call, request, arrival))
        ]
        return max(between)[-1] if between else None

    def _release_requests(self, key: str, holders: set[int]) -> Iterator[tuple[Operation, Record, int]]:
        """Yield each request by which a client other than the `holders` released a key, with its call and arrival."""
        for call in self.history.by_key[key]:
            if call.f != "release" or self.client(call) in holders:
                continue
            for request in self.requests(call):
                may_free = request.label not in AFTERMATH and not request.file
                if may_free and (arrival := self.arrival(request)) is not None:
                    yield call, request, arrival

    def _is_stale(self, release: Operation, request: Record, arrival: int) -> bool:
        """Return whether a release request is repeated or outlived its lease. Other holders may release at any time."""
        own = [one for one in self.history.by_key[release.key] if self.client(one) == self.client(release)]
        earlier = [one for one in own if one.index < release.index and one.f in ("acquire", "release")]
        if not earlier or earlier[-1].f == "release":
            return True
        retried = any(one.label == request.label and one.index < request.index for one in self.requests(release))
        return retried or arrival > start_of(earlier[-1]) + (earlier[-1].lease_ns or 0)

    @property
    def shape(self) -> str | None:
        """How overlapping grants came about, if that is telling: all in one client, or by concurrent acquires."""
        if len(self.grants) < 2 or self._release_of_lost_grant or self.short_lease:
            return None
        if len(set(map(self.client, self.grants))) == 1:
            return "one client"
        return "race" if start_of(self.grants[-1]) < end_of(self.grants[-2]) else None

    @cached_property
    def short_lease(self) -> Operation | None:
        """The grant whose lease was too short, as it is when a server rounds it down. A delay cannot shorten one."""
        grant = self.lost_in_last_second
        return None if grant is None or self.unwritten_grant or self.stale_removal else grant

    @cached_property
    def lost_in_last_second(self) -> Operation | None:
        """The grant that was lost in the last second of its lease, if the only faults were delays."""
        faults = (one for one in self.timeline.faults if one.took_effect and one.start < self.cited[-1].end)
        if not self.grants or self._release_of_lost_grant or any(one.kind not in DELAYING_FAULTS for one in faults):
            return None
        if (loss := self._loss) is None:
            return None
        first, lost = loss
        lease_ns, lasted_ns = first.lease_ns or 0, self.decided(lost) - start_of(first)
        waited = self.decided(first) - start_of(first) > lease_ns / 2
        renewed = any(one.f == "renew" for one in self.cited)
        in_time = max(lease_ns / 2, lease_ns - ROUNDING_NS) < lasted_ns < lease_ns
        return first if in_time and not waited and not renewed else None

    @property
    def _loss(self) -> tuple[Operation, Operation] | None:
        """The grant that was lost, and the call that showed it."""
        if self.finding.claim == release_answers.CLAIM and self.grants:
            return (self.grants[0], self.cited[-1]) if self.cited[-1].outcome == "fail" else None
        if self.finding.claim in EXCLUSION and len(self.grants) == 2 and not self.stale_token:
            first, second = sorted(self.grants, key=self.decided)  # a paused client may learn of its grant last
            return first, second
        return None

    @property
    def intrusion(self) -> Record | None:
        """The last request of the overlapping grant that the server made last."""
        overlap = self.finding.claim in EXCLUSION and self.grants[1:] and not self.stale_token
        return self.last_request(max(self.grants, key=self.decided)) if overlap else None

    @property
    def request(self) -> Record | None:
        """The request at fault, if the evidence singles one out."""
        if self.short_lease is not None or self.unwritten_grant is not None:
            return None
        if self.second_creation is not None:
            return self.second_creation
        if (stale := self.stale_grant_renewal) is not None:  # the fault hit a correct acquire
            return next(iter(self.writes(stale)), None) if self.on_files else self.last_request(stale)
        if self.targeted is not None and self.targeted.file:  # a call's last file operation only cleans up
            return self.stale_removal or self.late_removal or self.targeted
        renewal = self.late_renewal and self.last_request(self.late_renewal)
        foreign = self.foreign_write or self.foreign_release or self.late_removal
        return foreign or renewal or self.stray_unlock or self.failed_release or self.targeted

    @cached_property
    def call(self) -> Operation | None:
        """The call that sent the request at fault. Without such a request, the call that completed the violation."""
        if (request := self.request) is None:
            return self.unwritten_grant or self.late_renewal or (self.cited[-1] if self.cited else None)
        return self.sender(request)
