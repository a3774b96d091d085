"""The options of a check: its assumptions about the system and its requirements on the run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from checker.committed_log import Evidence
from checker.promises import Promises


class OptionsError(ValueError):
    """The caller passed an unknown claim or coverage minimum, or an invalid bound."""


#: The planned kind of fault that any fault satisfies.
ANY_FAULT = "random"


@dataclass(frozen=True, slots=True)
class Plan:
    """What a run set out to do: its number of clients, whether they follow scripted steps, and its kinds of fault."""

    clients: int | None = None
    scripted: bool = False
    faults: tuple[str, ...] = ()
    #: The optional calls that the lock offers, "renew" and "lost", whether or not the run makes them.
    offers: tuple[str, ...] = ()
    #: False for a lock on files, whose "node" no fault can harm.
    has_servers: bool = True


@dataclass(frozen=True, slots=True)
class Writes:
    """When (ns) the requests of a successful acquire reached its server.

    `first` is the first that can have written, and `last` the last that stored something. `to_lock` is set if that is
    known to be a part of the lock.
    """

    first: int
    last: int
    to_lock: bool = False


@dataclass(frozen=True, slots=True)
class Options:
    """The assumptions and requirements of a check.

    - `clock_error`: the declared error of the clocks that measure leases, a fraction in [0, 1). A lease of 2 s may end
      `2 s * clock_error` early.
    - `tokens_span_keys`: the system promises tokens that increase across all keys, not only within each.
    - `tokens_dense`: it also promises consecutive tokens, and the history contains every acquire.
    - `coverage`: the minimums that the run must reach, by the names in `checker.COVERAGE_KEYS`.
    - `recovery_s_max`: how many seconds the cluster may take to serve again after healing.
    - `late_s_max`: how many seconds a lock may outlive its lease. None: no limit.
    - `leader_changes_max`: how often the leader may change. None: no limit.
    - `progress_s_max`: for how many seconds a connected majority may serve no client.
    - `overtaking_s_min`: an acquire counts as overtaking a waiting one only if it began over this many seconds later.
    - `evidence`: the nodes' internal records.
    - `settle`: resolve operations of unknown outcome from `evidence` (`checker.unknown_outcomes`).
    - `promises`: what the lock promises. None: assume leases that expire, and tokens if the grants carry any.
    - `outlive`: the workload has holders that work past their lease. What they overwrite is not blamed on the lock.
    - `plan`: what the run set out to do. If given, the minimums of `checker.claims.coverage_floor` apply too.
    """

    clock_error: float = 0.0
    tokens_span_keys: bool = False
    tokens_dense: bool = False
    coverage: Mapping[str, int] = field(default_factory=dict)
    recovery_s_max: float = 30.0
    late_s_max: float | None = None
    leader_changes_max: int | None = None
    progress_s_max: float = 10.0
    overtaking_s_min: float = 1.0
    evidence: Evidence | None = None
    settle: bool = True
    promises: Promises | None = None
    outlive: bool = False
    plan: Plan | None = None
    #: The number of servers, for histories that do not state it. It tells a minority from a quorum.
    nodes: int | None = None
    #: Build the precedence graph only where a cheaper pass suspects a violation. The results are the same.
    prefilter: bool = False
    #: By client number: when (ns) each request passed a recording proxy, and when its reply did.
    round_trips: Mapping[int, Sequence[tuple[int, int]]] = field(default_factory=dict)
    #: Whether the system replaces a lost primary; None if that is not known. A recorded leader shows that it does.
    fails_over: bool | None = None
    #: Whether the load is a search's, with fresh keys. Its calls then show who is served, and no probe has to.
    across_keys: bool = False
    #: By the history position of a successful acquire: the writes that a recording proxy saw.
    writes: Mapping[int, Writes] = field(default_factory=dict)
    #: The ids of the scripted acquires that wait for a service which must serve them.
    must_serve: tuple[str, ...] = ()
    #: Adds the promise `answers: definite` to those that are declared or inferred.
    definite_answers: bool = False

    def __post_init__(self) -> None:
        if self.promises is not None and self.promises.tokens == "all-keys":
            object.__setattr__(self, "tokens_span_keys", True)  # the promise implies the option
        if not 0 <= self.clock_error < 1:
            raise OptionsError(f"clock_error is {self.clock_error}: expected a fraction of at least 0 and below 1")
        if not self.recovery_s_max > 0:
            raise OptionsError(f"recovery_s_max is {self.recovery_s_max}: expected a positive number of seconds")
