"""What a lock promises. A claim about a guarantee that the lock does not offer is "not promised", never valid."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from importlib import import_module
from typing import Any, Literal, get_args

from checker.operations import Operation, is_shared

Tokens = Literal["none", "per-key", "all-keys"]
Lease = Literal["ends", "renewed", "session", "never"]
Clock = Literal["monotonic", "wall"]
Fsync = Literal["always", "deferred"]
ConnectsTo = Literal["assigned", "any"]
Quorum = Literal["fixed", "shrinks"]
OnLoss = Literal["continues", "exits"]
Session = Literal["per-client", "per-connection", "per-lock"]
OnDisconnect = Literal["ends", "keeps"]
Answers = Literal["cautious", "definite"]
Event = Literal["restart", "failover", "minority"]

#: The values of the promises that are a single word and need not be declared.
CHOICES: dict[str, tuple[str, ...]] = {
    "clock": get_args(Clock),
    "connects_to": get_args(ConnectsTo),
    "fsync": get_args(Fsync),
    "quorum": get_args(Quorum),
    "on_loss": get_args(OnLoss),
    "session": get_args(Session),
    "on_disconnect": get_args(OnDisconnect),
    "answers": get_args(Answers),
}

#: Every event that a lock can promise to survive.
EVERYTHING: tuple[Event, ...] = get_args(Event)


#: The largest semaphore. With more permits, a test shows little.
PERMITS_MAX = 1_000

#: The end of a run may have to wait for a whole session timeout.
SESSION_S_MAX = 600

#: Every wait for an expiry grows by this factor.
EXPIRY_FACTOR_MAX = 10

#: The longest lease that a test accepts.
MIN_LEASE_S_MAX = 120


class PromiseError(ValueError):
    """A promise has an unknown name or an invalid value. The message lists the valid ones."""


@dataclass(frozen=True, slots=True)
class Promises:
    """The promises of a lock service or a client library.

    - `tokens`: whether each grant has an increasing fencing token, per key or across all keys.
    - `lease`: when an unreleased lock ends. "ends": after the requested time. "renewed": the library renews it as long
      as its process lives. "session": with the connection or session. "never": it does not end.
    - `survives`: what the lock survives: a server "restart", a "failover", the loss of a "minority" of servers.
    - `fair`: waiters are served in order of arrival.
    - `permits`: the number of clients that may hold a semaphore at once.
    - `shared`: it is a read-write lock.
    - `session_timeout_s`: after how many seconds of silence the server ends a session. None: not declared.
    - `expiry_factor`: the server may end a lease or session this many times its length after it began. None: on time.
    - `clock`: the clock on which the servers measure leases. A lock on the "wall" clock does not survive its jumps.
    - `declared_by`: who set `survives`, such as "the system redis". It only explains exemptions.
    - `connects_to`: a client uses only its "assigned" server, or may use "any". None: not known.
    - `fsync`: servers sync a write before they confirm it ("always"), or later ("deferred"). Only with the second may a
      lock that survives a restart be lost in a power failure. None: not declared.
    - `quorum`: any majority of all servers serves ("fixed"), or only one of the last group that did ("shrinks").
      None: not declared, which is judged like "fixed".
    - `on_loss`: a holder that may have lost its lock "continues", or "exits": it ends its process to stop its work.
      None: not declared, which is judged like "continues".
    - `session`: which locks share a session: all of a client ("per-client"), those of one connection, whose every
      request renews it ("per-connection"), or none ("per-lock"). None: not declared, which is judged like "per-lock".
    - `on_disconnect`: when a connection closes, the server "ends" its session, or "keeps" it until its timeout.
      None: not declared, which is judged like "ends".
    - `min_lease_s`: the shortest lease that the lock grants, in seconds. None: any.
    - `answers`: after a fault, a client may say "not held" or refuse a lock because it is "cautious". "definite": each
      answer is the server's own, and a client in doubt raises. None: not declared, which is judged like "cautious".
    """

    tokens: Tokens = "none"
    lease: Lease = "ends"
    survives: tuple[Event, ...] = ("restart",)
    fair: bool = False
    permits: int = 1
    shared: bool = False
    session_timeout_s: float | None = None
    expiry_factor: float | None = None
    clock: Clock | None = None
    declared_by: str | None = field(default=None, compare=False)
    connects_to: ConnectsTo | None = None
    fsync: Fsync | None = None
    quorum: Quorum | None = None
    on_loss: OnLoss | None = None
    session: Session | None = None
    on_disconnect: OnDisconnect | None = None
    min_lease_s: float | None = None
    answers: Answers | None = None

    def __post_init__(self) -> None:
        _one_of("tokens", self.tokens, get_args(Tokens))
        _one_of("lease", self.lease, get_args(Lease))
        if isinstance(self.survives, str):
            raise PromiseError(f"survives is {self.survives!r}; expected a list, such as [{self.survives}]")
        for event in self.survives:
            _one_of("survives", event, get_args(Event))
        for name, given in (("fair", self.fair), ("shared", self.shared)):
            if type(given) is not bool:
                raise PromiseError(f"{name} is {given!r}; expected true or false")
        if type(self.permits) is not int or not 1 <= self.permits <= PERMITS_MAX:
            raise PromiseError(f"permits is {self.permits!r}; expected a whole number from 1 to {PERMITS_MAX}")
        timeout = self.session_timeout_s
        if timeout is not None and (type(timeout) not in (int, float) or not 0 < timeout <= SESSION_S_MAX):
            raise PromiseError(f"session_timeout_s is {timeout!r}; expected seconds, above 0 and up to {SESSION_S_MAX}")
        if timeout is not None and self.lease != "session":
            raise PromiseError(f"session_timeout_s needs lease 'session', but lease is {self.lease!r}")
        factor = self.expiry_factor
        if factor is not None and (type(factor) not in (int, float) or not 1 <= factor <= EXPIRY_FACTOR_MAX):
            raise PromiseError(f"expiry_factor is {factor!r}; expected a number from 1 to {EXPIRY_FACTOR_MAX}")
        shortest = self.min_lease_s
        if shortest is not None and (type(shortest) not in (int, float) or not 0 < shortest <= MIN_LEASE_S_MAX):
            raise PromiseError(f"min_lease_s is {shortest!r}; expected seconds, above 0 and up to {MIN_LEASE_S_MAX}")
        for name, values in CHOICES.items():
            if (declared := getattr(self, name)) is not None:
                _one_of(name, declared, values)
        if self.shared and self.permits > 1:
            raise PromiseError("a lock is either a semaphore (permits) or a read-write lock (shared); found both")

    @property
    def several(self) -> bool:
        """Whether several clients may hold the lock at once."""
        return self.shared or self.permits > 1

    @classmethod
    def of(cls, said: Mapping[str, Any]) -> Promises:
        """Build promises from plain values, as in a file; missing ones get their defaults. Raises PromiseError."""
        known = [one.name for one in fields(cls)]
        if unknown := [name for name in said if name not in known]:
            raise PromiseError(f"unknown promise {', '.join(map(repr, unknown))}; expected one of {', '.join(known)}")
        survives = said.get("survives", ("restart",))
        return cls(**{**said, "survives": tuple(survives) if isinstance(survives, list) else survives})

    def to_dict(self) -> dict[str, Any]:
        """Return the plain values that `of` accepts."""
        plain = {one.name: value for one in fields(self) if (value := getattr(self, one.name)) is not None}
        return {**plain, "survives": list(self.survives)}


def seen_in(operations: Iterable[Operation]) -> Promises:
    """Infer the promises of a lock that declares none from its operations.

    The lock is assumed to survive every server fault, and to issue tokens unless all of its grants lack one.
    """
    grants = [one for one in operations if one.f == "acquire" and one.outcome == "ok"]
    bare = bool(grants) and all(grant.token is None for grant in grants)
    return Promises(tokens="none" if bare else "per-key", survives=EVERYTHING, shared=any(map(is_shared, grants)))


def __getattr__(name: str) -> Any:
    """Return the released names that are now derived from the claims' records, which import this module."""
    if name in ("missing", "BY_TOKENS", "OF_SEVERAL", "OF_ONE_HOLDER"):
        return getattr(import_module("checker.claims.catalog"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def _one_of(name: str, value: object, known: tuple[str, ...]) -> None:
    if value not in known:
        raise PromiseError(f"{name} is {value!r}; expected one of {', '.join(known)}")
