"""What a lock promises. A claim about something that it does not promise is "not promised", never valid."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from typing import Any, Literal, get_args

from checker.operations import Operation, is_shared

Tokens = Literal["none", "per-key", "all-keys"]
Lease = Literal["ends", "renewed", "session", "never"]
Event = Literal["restart", "failover", "minority"]


#: All that a lock can outlive.
EVERYTHING: tuple[Event, ...] = get_args(Event)


#: Of a semaphore; more of them say little about a lock.
PERMITS_MAX = 1_000

#: The end of a run may have to wait for a whole session timeout.
SESSION_S_MAX = 600


class PromiseError(ValueError):
    """No such promise is known; the message says which are."""


@dataclass(frozen=True, slots=True)
class Promises:
    """The promises of a service, or of a client library on it.

    `tokens`: whether a grant comes with a number that grows from grant to grant, within a key or over all of them.
    `lease`: when a lock that nobody releases ends. "ends": by itself, after the time that was asked for. "renewed": the
    library renews it as long as its process lives. "session": with the connection, or what the service calls a session.
    "never": not at all.
    `survives`: what the lock outlives: a "restart" of a server, a "failover" to another, the loss of a "minority".
    `fair`: who asked first is served first.
    `permits`: so many clients may have it at once, of a semaphore.
    `shared`: readers may have it together, and writers alone.
    `session_timeout_s`: after how many seconds of silence the server ends a session. None: not declared.
    """

    tokens: Tokens = "none"
    lease: Lease = "ends"
    survives: tuple[Event, ...] = ("restart",)
    fair: bool = False
    permits: int = 1
    shared: bool = False
    session_timeout_s: float | None = None

    def __post_init__(self) -> None:
        _one_of("tokens", self.tokens, get_args(Tokens))
        _one_of("lease", self.lease, get_args(Lease))
        if isinstance(self.survives, str):
            raise PromiseError(f"survives is {self.survives!r}; a list is needed, such as [{self.survives}]")
        for event in self.survives:
            _one_of("survives", event, get_args(Event))
        for name, said in (("fair", self.fair), ("shared", self.shared)):
            if type(said) is not bool:
                raise PromiseError(f"{name} is {said!r}; true or false is needed")
        if type(self.permits) is not int or not 1 <= self.permits <= PERMITS_MAX:
            raise PromiseError(f"permits is {self.permits!r}; a whole number from 1 to {PERMITS_MAX} is needed")
        timeout = self.session_timeout_s
        if timeout is not None and (type(timeout) not in (int, float) or not 0 < timeout <= SESSION_S_MAX):
            raise PromiseError(f"session_timeout_s is {timeout!r}; expected seconds, above 0 and up to {SESSION_S_MAX}")
        if timeout is not None and self.lease != "session":
            raise PromiseError(f"session_timeout_s needs lease 'session', but lease is {self.lease!r}")
        if self.shared and self.permits > 1:
            raise PromiseError("a lock has permits, or readers and writers; found both")

    @property
    def several(self) -> bool:
        """Whether clients may have the lock at once."""
        return self.shared or self.permits > 1

    @classmethod
    def of(cls, said: Mapping[str, Any]) -> Promises:
        """From names and plain values, as a file has them; what is not said has its default. Raises PromiseError."""
        known = [field.name for field in fields(cls)]
        if unknown := [name for name in said if name not in known]:
            raise PromiseError(f"unknown promise {', '.join(map(repr, unknown))}; known are {', '.join(known)}")
        survives = said.get("survives", ("restart",))
        return cls(**{**said, "survives": tuple(survives) if isinstance(survives, list) else survives})

    def to_dict(self) -> dict[str, Any]:
        """What `of` takes."""
        plain = {field.name: value for field in fields(self) if (value := getattr(self, field.name)) is not None}
        return {**plain, "survives": list(self.survives)}


def seen_in(operations: Iterable[Operation]) -> Promises:
    """What is taken for promised where nobody says: tokens if any grant has one, and locks that outlive everything."""
    grants = [one for one in operations if one.f == "acquire" and one.outcome == "ok"]
    bare = bool(grants) and all(grant.token is None for grant in grants)
    return Promises(tokens="none" if bare else "per-key", survives=EVERYTHING, shared=any(map(is_shared, grants)))


def missing(claim: str, promises: Promises) -> str | None:
    """Why a claim says nothing of a lock that promises this much; None where it does."""
    if claim == "permits" and promises.permits == 1:
        return "the lock is no semaphore"
    if claim == "read-write" and not promises.shared:
        return "the lock has no readers that share it"
    if promises.several and claim in OF_ONE_HOLDER:
        judged = "read-write" if promises.shared else "permits"
        return f"several clients may have the lock at once; {judged!r} judges which"
    if promises.tokens == "none" and claim in BY_TOKENS:
        return f"the lock promises no tokens, and {claim!r} is about these; 'mutual-exclusion' judges it by time"
    if promises.tokens == "none" and claim == "resource":
        return "the lock promises no tokens, by which a guard could tell an old holder; 'protects' judges lost updates"
    if claim == "order" and not promises.fair:
        return "the lock does not promise that who asked first is served first"
    return None


#: Claims that compare tokens.
BY_TOKENS = ("linearizable", "fencing", "leases", "order")

#: Claims about locks that several clients may have at once.
OF_SEVERAL = ("permits", "read-write")

#: Claims that take whoever gets the lock for the only one who has it.
OF_ONE_HOLDER = ("mutual-exclusion", *BY_TOKENS, "resource", "protects", "told", "beliefs")


def _one_of(name: str, value: object, known: tuple[str, ...]) -> None:
    if value not in known:
        raise PromiseError(f"{name} is {value!r}; known are {', '.join(known)}")
