"""Test cases in which three clients take ordinary actions, one after the other, in a generated order.

A further client tries the lock before each holder loses it, so that no damage goes unnoticed. A client that should
have been refused releases at once, so the later steps are a proper use of the lock whatever it answered.

That witness shows nothing once the holder's lease has ended. So the other clients do not wait for the replacement of
one that has ended, and a run whose witness came too late is repeated with longer leases.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker.bounds import LATE_S, STUCK_S
from fencepost.campaigns.locktest.cases import requirements, server_cases
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, QUEUE_S, SEQUENCES, WAIT_S
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    KEY,
    NO_WAIVER,
    ONE_MORE,
    PAST_LEASE_S,
    RECONNECT_S,
    RIVAL,
    VICTIM,
    WITNESS,
    Case,
    Script,
)
from fencepost.campaigns.locktest.cases.usage_cases import SETTLE_S, USAGE_WAIVERS
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.sequences import actions
from fencepost.campaigns.locktest.sequences.actions import QUEUES, Move, Moves
from fencepost.campaigns.locktest.sequences.model import CLIENTS, Role, State, traits_of
from nemesis.kinds import CLIENT_DISCONNECT, CLIENT_KILL, CLIENT_PAUSE, KILL
from nemesis.step_signals import HEALED
from workloads.spec import Step

#: Enough to use up a connection pool, or to stretch a lease far beyond its length.
RENEWALS = 20
#: Many locks take only whole seconds.
GIVE_UP_S = 1
#: An acquire that survives its cancellation is still waiting when the lock becomes free.
CANCEL_AFTER_MS, CANCELLED_WAIT_S = 300, 5
#: The shortest fault that a scenario may have.
BRIEF_S = 0.5
#: A lock that only the witness uses. The second locks of the clients come before it.
SPARE_KEY = f"k{CLIENTS + 2}"
_ENDINGS = {"end": "exit", "trm": "sigterm", "kil": "sigkill", "new": "sigkill"}
#: The actions that take most of a second.
_SLOW = (*_ENDINGS, "wai", "giv", "can", "cut", *QUEUES)


def step_of(place: int) -> str:
    """Return the id of the step for the move at this index. The ids of the move's other steps contain it."""
    return f"m{place + 1}"


def case(subject: LockUnderTest, moves: Moves) -> Case:
    """Return the case for a sequence, which must be possible for the lock."""
    course = list(actions.played(traits_of(subject), moves))
    writer = Writer(subject, course, wary=True)
    phrases = [writer.play(step_of(place), *turn) for place, turn in enumerate(course)]
    writer.finish()
    return writer.script.case(
        actions.name_of(moves),
        SEQUENCES,
        ", ".join(phrases),
        nodes=subject.base.nodes if writer.restarts else None,
        event=", ".join(sorted(actions.topics(moves))) or NO_FAULT,
        waiver=writer.waiver,
        generated=True,
    )


class Writer:
    """Adds the steps of one move after the other. `course` has each move between its states.

    If it is `wary`, a refusal does not stand in for the witness, because a failed acquire can do damage too.
    """

    def __init__(self, subject: LockUnderTest, course: Sequence[tuple[State, Move, State]], *, wary: bool) -> None:
        self._wary = wary
        self._final = final = course[-1][-1]
        self.restarts = any(move.action.code == "srv" for _, move, _ in course)
        # A fixed lease must outlast the steps, but no more than that if the sequence waits for its end.
        steps_s = 1 + sum(QUEUE_S for _, move, _ in course if move.action.code in _SLOW)
        fixed_s = steps_s if final.leases or final.abandoned else max(steps_s, LATE_S)
        lease_s = 0 if subject.kept_alive else fixed_s
        if self.restarts and not final.leases:
            lease_s = server_cases.LEASE_S
        self.script = script = Script(subject, lease_s)
        self.waiver = NO_WAIVER
        self._clients = VICTIM, RIVAL, script.spare
        self._wait_s = WAIT_S + final.leases * (script.expiry_s + EXPIRY_SLACK_S)
        self._patience_s = RECONNECT_S + script.expiry_s + STUCK_S
        #: By the model's number of a client: its latest grants of the lock and of its second lock, and its thread.
        self._grants: dict[int, str] = {}
        self._second: dict[int, str] = {}
        self._threads: dict[int, int] = {}
        #: Whether anything has happened since a client last asked for the lock.
        self._eventful = False
        self._actor: int | None = None
        #: By the model's number of a client that has ended: the signal that its replacement is ready.
        self._replacements: dict[int, str] = {}
        #: By the step of each witness: the grants that should refuse it.
        self._witnesses: dict[str, list[str]] = {}

    def play(self, id: str, before: State, move: Move, after: State) -> str:
        """Add the steps of a move, and return its description."""
        script = self.script
        action = move.action
        competes = script.subject.blocks and after.holders  # a witness that blocks would, with the next holder
        if self._eventful and set(before.holders) - set(after.holders) and not competes:
            script.probe(f"{id}-witness", WITNESS)
            self._expect_refusal(f"{id}-witness", before)
        self._eventful = bool(before.holders) and (self._wary or action.code not in ("acq", "can"))
        if not action.is_promised(before.traits):
            self.waiver = USAGE_WAIVERS[action.promise]._replace(after=(*self.waiver.after, id, "fork"))
        self._await_replacements(move)
        self._act(id, before, move, after)
        for holder in set(after.holders) - set(before.holders):
            script.join(self._grants[holder])
        if after.leases > before.leases:
            script.refill()
        return self._describe(move, after)

    def _expect_refusal(self, witness: str, state: State) -> None:
        self._witnesses[witness] = [*(self._grants[holder] for holder in state.holders), *self.script.other_permits]

    def _await_replacements(self, move: Move) -> None:
        """Make a move wait for the new process of its client. No client can start while the server is down."""
        for number in tuple(self._replacements):
            if move.action.code == "srv" or (move.action.roles and move.client == number):
                self.script.join(self._replacements.pop(number))

    def _describe(self, move: Move, after: State) -> str:
        phrase = move.action.phrase
        actor = move.client if move.action.roles else None
        role = after.clients[move.client].role
        if role is Role.REFUSED:
            phrase = phrase.replace("acquires", "is refused")
        elif role is Role.NEWCOMER and move.action.code == "drp":
            phrase += " and exits"
        if actor not in (None, self._actor):
            phrase = f"client {self._clients[move.client]} {phrase}"
        self._actor = actor
        return phrase

    def _act(self, id: str, before: State, move: Move, after: State) -> None:
        script = self.script
        number = move.client
        code = move.action.code
        client = self._clients[number]
        grant = self._grants.get(number, "")
        thread = self._threads.get(number)
        reuse = before.clients[number].can_reuse and "reuse" in before.traits
        match code:
            case "acq" | "shr" | "obj":
                self._acquire(id, before, number, after, shared=code == "shr", reuse=code == "obj", thread=thread)
            case "wai":
                script.await_probes()
                script.acquire(id, client, wait_s=self._wait_s, thread=thread)
                self._grants[number] = id
                script.detach()
                self._sleep(QUEUE_S)
            case "giv":
                script.acquire_and_release(id, client, wait_s=GIVE_UP_S, thread=thread)
            case "can":
                script.acquire_and_release(
                    id, client, wait_s=CANCELLED_WAIT_S, cancel_ms=CANCEL_AFTER_MS, thread=thread
                )
            case "rel" | "exc":
                script.use("release" if code == "rel" else "raise", grant, id=id, retry_s=1, thread=thread)
            case "qww" | "qrw" | "qwr":
                served = [self._enqueue(id, place, reads=reads) for place, reads in enumerate(QUEUES[code], 1)]
                script.use("release", grant, id=id, retry_s=1, thread=thread)
                script.join(*served)
            case "ren" | "chk" | "fex":
                script.use({"ren": "renew", "chk": "lost", "fex": "fork"}[code], grant, id=id)
            case "rep":
                for count in range(RENEWALS):
                    script.use("renew", grant, id=f"{id}-{count + 1}")
            case "two":
                script.acquire(id, client, key=_second_key(number), thread=thread)
                self._second[number] = id
            case "one":
                script.probe(f"{id}-second", WITNESS, key=_second_key(number))
                script.use("release", self._second[number], id=id, retry_s=1)
            case "drp":
                self._drop(id, before, number, after)
            case "mov":
                self._threads[number] = (thread or 0) + 1
            case "thr":
                script.probe(id, client, thread=(thread or 0) + 1, reuse=reuse)
            case "nst" | "ins":
                outer = next(step for step in script.steps if step.id == grant)
                shared = before.clients[number].reads
                how: dict[str, Any] = {"reuse": reuse} if code == "nst" else {"instance": 1}
                script.probe(id, client, thread=outer.thread, shared=shared, **how)
            case "frk":
                script.probe(id, client, child=1 + max(step.child for step in script.steps))
            case "end" | "trm" | "kil" | "new":
                self._end(id, number, _ENDINGS[code])
                if code == "new":  # here the start is the action
                    self._await_replacements(move)
            case "stp":
                self._fault(id, CLIENT_PAUSE, client, script.expiry_s + PAST_LEASE_S)
            case "cut":
                self._fault(id, CLIENT_DISCONNECT, client, mode="reset")
            case "ttl":
                ends = before.abandoned or not script.subject.kept_alive
                self._sleep(max(script.lease_s, script.expiry_s * ends) + PAST_LEASE_S)
                self._demand_if_stretched(id, before, after)
            case "srv":
                self._fault(id, KILL, "all")
                script.acquire_and_release(f"{id}-up", WITNESS, key=SPARE_KEY, retry_s=server_cases.RECONNECT_S)
            case _:
                raise AssertionError(f"the action {code} has no steps")

    def _acquire(self, id: str, before: State, number: int, after: State, **usage: Any) -> None:
        script = self.script
        client = self._clients[number]
        if number not in after.holders:
            script.probe(id, client, **usage)
            return
        script.await_probes()
        if before.abandoned:  # so that the first attempt takes the lock over, and its requests can be counted
            script.await_expiry()
        elif any(one.did == "can" for one in before.clients):
            self._sleep(SETTLE_S)
        script.hold(id, client, f"client {client}", retry_s=self._patience_s, **usage)
        self._grants[number] = id

    def _demand_if_stretched(self, id: str, before: State, after: State) -> None:
        """Ask for a lock that has expired after many renewals, before its holder's release hides a longer lease."""
        renewed = any(before.clients[holder].did == "rep" for holder in before.holders)
        if renewed and not after.holders and not self.script.subject.blocks:
            self.script.probe(f"{id}-free", WITNESS, retry_s=self.script.expiry_s + STUCK_S)

    def _enqueue(self, move: str, place: int, *, reads: bool) -> str:
        """Add a waiter that holds long enough to overlap another that is woken with it. Return its step."""
        script = self.script
        id = f"{move}-waiter-{place}"
        script.take_turns(id, script.spare + place, 1, QUEUE_S, wait_s=self._wait_s + STUCK_S, shared=reads)
        script.detach()
        self._sleep(QUEUE_S)
        return id

    def _drop(self, id: str, before: State, number: int, after: State) -> None:
        if before.clients[number].role in (Role.HOLDER, Role.EXPIRED):
            self.script.use("drop", self._grants[number], id=id)
        else:
            self.script.add(Step(0, self._clients[number], "drop", KEY, id=id))
        if after.clients[number].role is Role.NEWCOMER:
            self._end(f"{id}-exit", number, "exit")

    def _end(self, id: str, number: int, by: str) -> None:
        self.script.fault(id, CLIENT_KILL, self._clients[number], for_s=BRIEF_S, options={"by": by})
        self._replacements[number] = id + HEALED
        self._threads.pop(number, None)

    def _fault(self, id: str, kind: str, target: int | str, for_s: float = BRIEF_S, **options: Any) -> None:
        self.script.fault(id, kind, target, for_s=for_s, options=options)
        self.script.join(id + HEALED)

    def _sleep(self, seconds: float) -> None:
        self.script.sleep(self.script.delay_s + seconds)

    def finish(self) -> None:
        """Add the steps that lead to the common ending."""
        script = self.script
        state = self._final
        for number, client in enumerate(state.clients):
            if client.has_second_lock:
                script.probe(f"second-{number}", WITNESS, key=_second_key(number))
            if client.role is Role.DROPPED:  # to a reentrant lock, its next acquire would be a nested one
                self._end(f"replace-{number}", number, "sigkill")
        if state.holders and not script.faults:  # a fault may rightly cost a holder its lock
            script.holder = self._grants[state.holders[0]]
        if state.abandoned and not state.holders:
            script.await_expiry()
        if state.holders:
            self._expect_refusal(ONE_MORE, state)
        if script.subject.promises.lease == "ends":
            script.require(requirements.within_leases(self._witnesses, blocks=script.subject.blocks))


def _second_key(number: int) -> str:
    return f"k{number + 2}"
