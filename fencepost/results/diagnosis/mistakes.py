"""Recognizes well-known mistakes in the evidence of a violation. Each has a section in `docs/reference/mistakes.md`.

A rule returns one sentence on what was seen, or None. A fault alone is no evidence: the requests and answers must
show the mistake, and the violation must be one that it can cause.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

import msgspec

from checker.claims import availability, fencing, lost_lock, mutual_exclusion, release_answers, semaphore_permits
from checker.claims.catalog import EXCLUSION
from checker.history import OPEN, Operation
from checker.operations import CAMPAIGN_RAISED, LOST
from checker.severity import is_safety
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.results import request_effects as effects
from fencepost.results.diagnosis import dead_nodes, removals, silent_clients
from fencepost.results.diagnosis.blame import Blame, end_of, start_of
from fencepost.results.request_effects import AFTERMATH
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_CLOCK

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

#: `BugEntry` belongs to `report`, which imports this package.
_Entry = TypeVar("_Entry", bound="DataclassInstance")

SPENT_WAIT = "a lease that starts before the wait"
#: Earlier releases stored this mistake of a cluster, which `clusters` now diagnoses.
UNREPLICATED = "an unreplicated grant"
CHECK_THEN_ACT = "check then act"
NO_HEARTBEAT = "a session without a heartbeat"
FAILING_OPEN = "failing open"
UNCHECKED_RELEASE = "release without an owner check"
UNCHECKED_RENEWAL = "renewal without an owner check"
UNWRITTEN = "a grant without a write"
BLIND_RETRY = "blind retry"
EARLY_TOKEN = "a token drawn outside the lock"
DELETED_FILE = "a deleted lock file"
EMPTY_FILE = "an empty lock file"
_OF_FALSE_GRANTS = (*EXCLUSION, fencing.CLAIM, lost_lock.CLAIM, release_answers.CLAIM)


class Mistake(msgspec.Struct, frozen=True):
    """A well-known mistake that the evidence matches. `name` is stored, and not shown; `seen` is that evidence."""

    name: str
    seen: str
    on_files: bool = False
    #: A simpler fix than the usual one, if the evidence allows it.
    fix: str = ""
    #: What happened, if the failed check would blame an answer that was true.
    sentence: str = ""
    #: False if no reply shows that the request changed the lock. The mistake then only groups failures.
    is_proven: bool = True
    #: Whether a bug in the server fits the evidence too.
    may_be_server: bool = False
    #: The mistake whose fix and page fit the culprit, if those of `name` do not. Stored bugs are recognized by `name`.
    shown_as: str = ""

    @property
    def page(self) -> str:
        name = self.shown_as or self.name
        return f"mistakes#{vocabulary.HEADINGS.get(name, name).replace(' ', '-')}"

    def explaining(self, entry: _Entry) -> _Entry:
        """Return a `BugEntry` with this mistake as its cause, and the usual fix. An unproven one gives only a note."""
        if not self.is_proven:
            return replace(entry, seen=vocabulary.plain(self.seen))
        fix = self.fix or vocabulary.FIXES.get(self.shown_as or self.name, self.name)
        if self.sentence:
            entry = replace(entry, sentence=self.sentence)
        return replace(entry, cause=vocabulary.plain(self.seen), fix=fix, docs=self.page)


def _silent_election(blame: Blame) -> str | None:
    if blame.finding.claim not in (*EXCLUSION, lost_lock.CLAIM) or not blame.grants:
        return None
    grant = blame.grants[0]
    leader = blame.client(grant)
    later = (call for call in blame.history.by_key[grant.key] if call.index > grant.index)
    for call in (call for call in later if blame.client(call) == leader):
        if call.f == "acquire":  # another campaign
            break
        if call.completion and (error := (call.completion.value or {}).get(CAMPAIGN_RAISED)):
            return f"client {leader}'s campaign ended without calling stopped(): it raised {error}"
    return None


def _no_deadline(blame: Blame) -> str | None:
    if blame.finding.claim != lost_lock.CLAIM or not blame.grants or (question := blame.cited[-1]).f != LOST:
        return None
    client = blame.client(question)
    sent = (one for one in blame.wire if (one.kind, one.client) == ("request", client_name(client)) and not one.file)
    confirmed = [one.time for one in sent if blame.answered(one, question) and not blame.failed(one, question)]
    lease_ns = blame.grants[0].lease_ns
    if not confirmed or not lease_ns or blame.requests(question):
        return None
    if (silence_ns := start_of(question) - confirmed[-1]) < lease_ns:
        return None
    return (
        f"client {client} trusted its lease of {lease_ns / 1e9:g} s, although the server had confirmed no request"
        f" of the last {silence_ns / 1e9:.1f} s"
    )


def _client_clocks(blame: Blame) -> str | None:
    about_expiry = blame.overlap or blame.finding.claim in (availability.CLAIM, release_answers.CLAIM)
    if not about_expiry or blame.foreign_release or blame.late_renewal:
        return None
    shifted = blame.faults
    if shifted and all(one.kind == CLIENT_CLOCK for one in shifted):
        clients = sorted({client for fault in shifted for client in fault.targets})
        return f"the only fault was a shift of the clock of {', '.join(clients)}"
    return None


def _spent_wait(blame: Blame) -> str | None:
    if (grant := blame.spent_wait) is None or blame.overlap is None:
        return None
    waited_ns = blame.decided(grant) - start_of(grant)
    held_ns = blame.decided(blame.overlap[1]) - blame.decided(grant)
    return (
        f"client {blame.client(grant)} waited {waited_ns / 1e9:.1f} s for the lock, and then kept it for at most"
        f" {held_ns / 1e9:.1f} s of its lease of {(grant.lease_ns or 0) / 1e9:g} s"
    )


def _grant_without_write(blame: Blame) -> str | None:
    if (grant := blame.unwritten_grant) is None:
        return None
    last = blame.lock_requests(grant)[-1]
    refusal = next(filter(blame.was_refused, reversed(blame.writes(grant))), None)
    if refusal is None or refusal is last:  # it may hold a lease from earlier, or have misread the reply
        return None
    return (
        f"{blame.named(grant)} succeeded without any successful write: {refusal.label} was refused, and then"
        f" {last.label} got {blame.answer(last)}"
    )


def _failing_open(blame: Blame) -> str | None:
    if blame.finding.claim in _OF_FALSE_GRANTS and (grant := dead_nodes.false_grant(blame)):
        return f"acquire reported success while its node, {grant.node}, was dead and refused connections"
    has_several_nodes = len({one.node for one in blame.wire}) > 1
    for call in filter(None, (blame.call, *blame.grants)):
        requests = blame.requests(call)
        if has_several_nodes and len({one.node for one in requests}) != 1:  # a majority may have answered
            continue
        # A release that did nothing cannot admit a second holder, and an acquire that did nothing blocks no client.
        harms = (availability.CLAIM, release_answers.CLAIM) if call.f == "release" else _OF_FALSE_GRANTS
        if call.outcome != "ok" or blame.finding.claim not in harms:
            continue
        if call.f == "acquire" and _was_granted_earlier(blame, call):
            continue
        last = blame.failed_release if call is blame.last_release else None
        if (last := last or next(reversed(requests), None)) is not None and blame.failed(last, call):
            return f"{call.f} reported success, although its last request, {last.label}, failed"
    return None


def _was_granted_earlier(blame: Blame, acquire: Operation) -> bool:
    """Return whether the server had said yes before an acquire's last request, which may then be its first renewal."""
    requests = blame.requests(acquire)
    if not requests or effects.is_read(requests[-1]):  # a read may verify the write
        return False
    for request in (request for request in requests[:-1] if blame.answered(request, acquire)):
        reply = blame.reply(request) or ""
        # Other replies are less clear, so they do not outweigh a failure that the run injected.
        seems_stored = effects.has_stored(request, reply) and requests[-1] is not blame.targeted
        if seems_stored or (request.label in effects.OVERWRITES and reply == "OK"):
            return True
    return False


def _blind_retry(blame: Blame) -> str | None:
    request, call = blame.targeted, blame.call
    if request is None or call is None or blame.arrival(request) is None or blame.answered(request, call):
        return None
    if request not in blame.lock_requests(call):  # the program repeated the call, not the library
        return None
    # Repeating these is safe, or would be if the owner were checked.
    unchecked = blame.late_renewal or (blame.foreign_release and blame.finding.claim == mutual_exclusion.CLAIM)
    if unchecked or effects.prepares(request) or blame.is_harmless(request) or blame.is_outdated(request):
        return None
    if any(one.label == request.label and one.index > request.index for one in blame.requests(call)):
        return f"the server executed {request.label}, its reply did not arrive, and {call.f} sent it again"
    return None


def _check_then_act(blame: Blame) -> str | None:
    if (creation := blame.second_creation) is None:
        return _interleaved(blame)
    return f"{creation.label} succeeded for {creation.client.replace('-', ' ')}, although the holder's file existed"


def _interleaved(blame: Blame) -> str | None:
    if blame.call is None or (found := interleaving(blame)) is None:
        return None
    check, grant, act = found
    between = f"{check.label} and {act.label}"
    return f"client {blame.client(grant)} acquired the lock between {between} of {blame.named(blame.call)}"


def interleaving(blame: Blame) -> tuple[Record, Operation, Record] | None:
    """Return two different requests of the call at fault, with another client's grant between them."""
    if (call := blame.call) is None or not (is_safety(blame.finding.claim) or call.f == "renew"):
        return None
    if blame.unwritten_grant is not None:
        return None
    arrivals = _executed_requests(blame, call)
    # A write may have taken one permit of a semaphore, and then the other client rightly got another.
    takes_permit = (blame.finding.claim, call.f) == (semaphore_permits.CLAIM, "acquire")
    for other in _rival_grants(blame, call):
        if (around := _requests_around(other, arrivals)) is None:
            continue
        check, act = around
        acts = (request for _, request in arrivals if request.index >= act.index)
        if blame.overlap is not None and all(map(blame.changed_nothing, acts)):
            continue
        was_read = blame.reply_arrival(check) is not None  # a request that failed was no check
        if was_read and check.label != act.label and (blame.is_harmless(check) or not takes_permit):
            return check, other, act
    return None


def _executed_requests(blame: Blame, call: Operation) -> list[tuple[int, Record]]:
    """Return the requests of a call that could read or change the lock, each with the time (ns) of its arrival."""
    requests = (one for one in blame.lock_requests(call) if one.label not in ("MULTI", "BEGIN", "SCRIPT", *AFTERMATH))
    executed = (one for one in requests if blame.reply(one) not in ("QUEUED", "error NOSCRIPT"))
    return [(time, one) for one in executed if (time := blame.arrival(one)) is not None]


def _rival_grants(blame: Blame, call: Operation) -> list[Operation]:
    # A waiter polls while other clients come and go, so only the grants of the overlap matter.
    others = blame.grants if blame.finding.claim in EXCLUSION else blame.history.by_key[call.key]
    granted = (other for other in others if (other.f, other.outcome) == ("acquire", "ok"))
    return [other for other in granted if blame.client(other) != blame.client(call)]


def _requests_around(call: Operation, arrivals: Sequence[tuple[int, Record]]) -> tuple[Record, Record] | None:
    """Return the last request before a call and the first after it, unless one arrived during the call."""
    before = [request for time, request in arrivals if time < start_of(call)]
    after = [request for time, request in arrivals if time > end_of(call)]
    return (before[-1], after[0]) if before and after and len(before + after) == len(arrivals) else None


def _token_outside_lock(blame: Blame) -> str | None:
    return _interleaved(blame) if blame.stale_token or blame.finding.claim == fencing.CLAIM else None


def _deleted_file(blame: Blame) -> str | None:
    if (removal := removals.of_locked_file(blame)) is None or removal.call is None:
        return None
    file = effects.file_name(removal.request)
    return f"{blame.named(removal.call)} removed {file}, so the two holders locked different files of that name"


def _empty_file(blame: Blame) -> str | None:
    late = blame.targeted
    if late is None or blame.overlap is None or blame.call not in blame.overlap or not late.label.startswith("write "):
        return None
    file = late.label.removeprefix("write ")
    for request in blame.wire:
        meanwhile = request.kind == "request" and late.time < request.time < (blame.arrival(late) or 0)
        if meanwhile and request.label in (f"unlink {file}", f"rename {file}") and not blame.is_harmless(request):
            return _removed_early(request)
    return None


def _removed_early(request: Record) -> str:
    client, file = request.client.replace("-", " "), effects.file_name(request)
    return f"{client} removed {file} before the client that created it wrote to it"


def _unchecked_release(blame: Blame) -> str | None:
    if (request := blame.foreign_release) is None or blame.call is None:
        return None
    was_refused = blame.call.outcome != "ok" and not blame.changed_lock(request)
    if was_refused or (blame.refusals and blame.held_until > (blame.arrival(request) or 0)):
        return None
    sender, holder = blame.client(blame.call), blame.client(blame.grants[0])
    effect = "succeeded" if request.file else "reached the server"
    return f"{request.label} from client {sender} {effect} while client {holder} held the lock"


def _unchecked_renewal(blame: Blame) -> str | None:
    if (write := blame.foreign_write) is not None:
        holder = blame.client(blame.grants[0])
        return f"{write.label} from {write.client.replace('-', ' ')} succeeded while client {holder} held the lock"
    if (renewal := blame.late_renewal) is None or blame.ignored_refusal(renewal):
        return None
    if (blame.timeline.nodes or 1) > 1 and any(renewal.index < (one.end or OPEN) for one in blame.server_faults):
        return None  # a node that had not seen the new owner may have checked the old one
    return f"{blame.named(renewal)} succeeded after the lock had changed hands"


def _stray_unlock(blame: Blame) -> str | None:
    if (unlock := blame.stray_unlock) is None:
        return None
    return (
        f"{unlock.client.replace('-', ' ')} sent {unlock.label} on another connection than the one that held the lock"
    )


def _no_heartbeat(blame: Blame) -> str | None:
    if (silence := silent_clients.find(blame)) is None:
        return None
    return (
        f"client {silence.client} sent no request for {silence.seconds:.1f} s, although its session lasts"
        f" {silence.session_s:g} s"
    )


#: By the heading of the manual's section. The first match wins, so the more specific rules come first.
RULES: dict[str, Callable[[Blame], str | None]] = {
    SPENT_WAIT: _spent_wait,
    "an unlock on another connection": _stray_unlock,
    "client clocks": _client_clocks,
    "an election that ends silently": _silent_election,
    "no local deadline": _no_deadline,
    UNWRITTEN: _grant_without_write,
    FAILING_OPEN: _failing_open,
    BLIND_RETRY: _blind_retry,
    EARLY_TOKEN: _token_outside_lock,
    DELETED_FILE: _deleted_file,
    EMPTY_FILE: _empty_file,
    CHECK_THEN_ACT: _check_then_act,
    UNCHECKED_RELEASE: _unchecked_release,
    UNCHECKED_RENEWAL: _unchecked_renewal,
    NO_HEARTBEAT: _no_heartbeat,
}
#: These are in no single call, so the request that a fault hit says nothing about their place.
OF_DESIGN = (SPENT_WAIT, "client clocks", UNREPLICATED, "no local deadline", NO_HEARTBEAT)
#: After these, a lock file looks stale to a correct client.
OF_STALE_LOCKS = (FAILING_OPEN, *OF_DESIGN)


def recognize(blame: Blame) -> Mistake | None:
    if not blame.cited:  # a process crashed, which none of these mistakes explains
        return None
    for name, rule in RULES.items():
        if seen := rule(blame):
            return _in_detail(Mistake(name, seen, blame.on_files), blame)
    return None


def _is_proven(name: str, blame: Blame) -> bool:
    """Return False if a lock without this mistake could have left the same evidence."""
    release = blame.foreign_release
    if name in (UNCHECKED_RELEASE, CHECK_THEN_ACT) and release:
        return blame.changed_lock(release)
    if name == CHECK_THEN_ACT and blame.call is not None and blame.second_creation is None:
        # A failover may have lost the other grant, and a request that only creates a lease checks nothing.
        earlier = blame.lock_requests(blame.call)[:-1]
        return not blame.server_faults and not all(effects.NEW_LEASE.search(request.label) for request in earlier)
    return True


def _of_removal(mistake: Mistake, blame: Blame) -> Mistake | None:
    """Return the mistake in terms of a lock file's removal, if its rule has matched a call that only suffered that."""
    removal = removals.harmful(blame, went_stale=mistake.name in OF_STALE_LOCKS)
    if removal is None or removal.victim is None or removal.call is blame.call:
        return None
    remover, victim = removal.request.client.replace("-", " "), blame.client(removal.victim)
    if not removals.was_unfinished(removal, blame):
        seen = f"{remover} removed {effects.file_name(removal.request)}, which client {victim} had created"
        return msgspec.structs.replace(mistake, seen=seen, is_proven=False)
    kind = vocabulary.capitalized(vocabulary.bug(blame.finding.claim))
    sentence = f"{kind}: {remover} removed the lock that client {victim} was acquiring"
    seen = _removed_early(removal.request)
    return msgspec.structs.replace(mistake, seen=seen, sentence=sentence, shown_as=EMPTY_FILE)


def renewal_sentence(blame: Blame) -> str:
    """Return what happened, if only the requests show that a renewal came after another client's grant."""
    if blame.late_renewal is None or blame.details.late_renewal is not None:
        return ""
    rival = blame.overlap[1] if blame.overlap and blame.stale_grant_renewal else blame.grants[-1]
    holder = blame.client(blame.late_renewal)
    return f"Two holders: client {holder} renewed the lock after losing it to client {blame.client(rival)}"


def _in_detail(mistake: Mistake, blame: Blame) -> Mistake:
    if (of_removal := _of_removal(mistake, blame)) is not None:
        return of_removal
    if not _is_proven(mistake.name, blame):
        return msgspec.structs.replace(mistake, is_proven=False)
    renewal = blame.late_renewal if mistake.name == UNCHECKED_RENEWAL and not blame.on_files else None
    if renewal is not None and not any(map(blame.changed_lock, blame.writes(renewal))):
        mistake = msgspec.structs.replace(mistake, may_be_server=True)
    if mistake.name == CHECK_THEN_ACT and blame.second_creation is not None:
        return msgspec.structs.replace(mistake, fix=vocabulary.CREATE_EXCLUSIVELY)
    if sentence := renewal_sentence(blame):
        return msgspec.structs.replace(mistake, sentence=sentence)
    if mistake.name == NO_HEARTBEAT and not blame.overlap and (silence := silent_clients.find(blame)) and silence.held:
        sentence = f"Lost lock: client {silence.client} was alive, and lost its lock without any fault"
        return msgspec.structs.replace(mistake, sentence=sentence)
    return mistake


def blames_client(mistake: Mistake | None) -> bool:
    """Return whether a mistake is in the client's code, so that the cluster needs no diagnosis."""
    return mistake is not None and mistake.name != UNREPLICATED
