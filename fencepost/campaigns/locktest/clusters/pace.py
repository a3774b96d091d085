"""Sizes the cluster cases by how fast the service has been seen to fail over and to boot.

Services differ by two orders of magnitude: Raft elects a leader in a second, and a database behind a load balancer is
promoted in a minute. A case that is too short for its service passes without a failover having happened.

1. A fault that must cause a failover waits for it for up to `GIVE_UP_S`. That costs a fast service nothing, and
   measures a slow one. After two such waits without a failover, it waits only briefly.
2. Leases are fixed when a case begins, so they come from the failovers so far, with a margin, and before the first from
   the time of a start. A case whose leases ended before its failover is not exercised, and is repeated.
3. A one-way cut stops some correct services for as long as it lasts. It waits only as long as a failover may take.
4. A node that is only cut off from its peers can still answer, through a load balancer or a redirect. Without a
   `leader` probe, nothing tells such a reply from a failover, so the fault lasts as long as a failover has taken.
5. On a used cluster, a node may still be recovering from an earlier case. So a fault there waits only twice as long as
   a failover may take. The first such wait to run out is *tentative*: a fresh cluster may prove as slow.
"""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from checker.faults.exemptions import RENEWED_WITH_LEFT
from checker.service import duty
from fencepost.campaigns.locktest.clusters.faults import ClusterFault
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.results.lock_test import Aside
from fencepost.scenario.lock_test import LEASES_MS

#: What is assumed until the service has been measured. MongoDB's default election timeout is 10 s.
FAILOVER_S, RECOVERY_S, CASE_S = 15, 30, 10
#: Twice the longest common failure detector.
GIVE_UP_S = 120
#: The least that a measured failover is allowed. Elections have random timeouts, and can need several rounds.
FAILOVER_S_MIN = 10


@dataclass(frozen=True, slots=True)
class Timing:
    """The durations of one script, in seconds."""

    #: How long a fault waits at most for the other nodes to take over.
    patience_s: float = FAILOVER_S
    #: How long that may take without a lease ending that was meant to outlast it.
    failover_s: float = FAILOVER_S
    #: How long after the start of a fault a reply may still have come from its target.
    doubt_s: float = 0
    #: How long a held lock must outlast the fault, because its nodes may have to start again.
    restart_s: float = RECOVERY_S / 2
    #: How long a healed cluster may take to serve again.
    recovery_s: float = RECOVERY_S
    #: If not 0, a connected majority that serves no client for longer violates `progress`.
    progress_s: float = 0
    #: Whether a key can have a short lease at one time and a long one at another.
    mixes_leases: bool = False
    #: Whether a correct service may need more than `patience_s`.
    is_tentative: bool = False


@dataclass(frozen=True, slots=True)
class Failover:
    """What one case showed about the loss of its target.

    `interrupted` is whether the other nodes depended on the target, as they do on a leader. `seconds` is how long they
    took to serve without it; infinite if they did not in the `lasted_s` of the fault.
    """

    interrupted: bool
    seconds: float
    lasted_s: float


@dataclass(slots=True)
class Pace:
    """The measurements of a service so far. `failover_s` is None until a fault has caused a failover."""

    failover_s: float | None = None
    boot_s: float = 0
    #: How long no lock was granted after all nodes had been killed; 0 until that is known.
    restart_s: float = 0
    #: Whether that restart excused a second holder, as even one that is shorter than the lease can.
    restart_excused: bool = False
    #: Whether each client has been seen to use only its own node, so that no reply can come from another.
    direct: bool = False
    #: Whether the lock has been seen to give each acquire of a key its own lease.
    mixes_leases: bool = False
    #: Whether a partition has caused a failover. That can take far longer than after a kill.
    partitioned: bool = False
    #: How often each fault has waited for `GIVE_UP_S` without a failover.
    given_up: Counter[ClusterFault] = field(default_factory=Counter)
    #: The recovery time that the scenario declares.
    declared_s: float = RECOVERY_S
    #: Whether a tentative wait has run out, and a fresh cluster has then measured that fault.
    has_run_out: bool = False
    _first_s: float = 0
    #: The seconds that each case took, apart from its failover.
    _cases_s: list[float] = field(default_factory=list)

    def saw(self, fault: ClusterFault, seconds: float, failover: Failover | None = None) -> None:
        """Note a case that took `seconds`."""
        waited_s = 0 if failover is None else min(failover.seconds, failover.lasted_s)
        self._cases_s.append(max(0, seconds - max(fault.min_s, waited_s) - self._ending_s(fault)))
        if failover is None:
            return
        if math.isfinite(failover.seconds):
            if failover.interrupted:
                self.failover_s = max(self.failover_s or 0, failover.seconds)
                self._first_s = self._first_s or failover.seconds
                self.partitioned |= fault.fails_over and not fault.silences
        elif failover.lasted_s >= GIVE_UP_S:
            self.given_up[fault] += 1

    def expected_s(self, fault: ClusterFault, leader_odds: float) -> float:
        """Return the expected duration of a case whose target leads with this probability."""
        fault_s = max(fault.min_s, fault.deposes * leader_odds * (self.failover_s or 0))
        return statistics.fmean(self._cases_s or [CASE_S]) + fault_s + self._ending_s(fault)

    def _ending_s(self, fault: ClusterFault) -> float:
        """Return how long it takes to make a majority depend on the target: two partitions, each with an election."""
        return 2 * (self.failover_s or 0) if fault.target_answers else 0

    @property
    def recovery_s(self) -> int:
        """The time that a restarted node may take: it boots, and may have to wait for an election."""
        return math.ceil(max(RECOVERY_S, self.declared_s, 1.5 * self.boot_s + (self.failover_s or 0)))

    @property
    def progress_s(self) -> int:
        """The time within which a connected majority must serve; 0 while that is unknown."""
        measured_s = self.failover_s or 0
        return self.partitioned * math.ceil(max(self.recovery_s, measured_s + min(measured_s, RECOVERY_S)))

    @property
    def _allowed_s(self) -> float:
        """The longest failover that a case allows for."""
        if self.failover_s is None:
            # A start includes an election, so a service that starts slowly tends to fail over slowly.
            return min(max(FAILOVER_S, self.boot_s), RECOVERY_S)
        # The first failover follows a kill. The clients of a silent node must also wait for their own timeouts.
        after_first_s = self._first_s + min(2 * self._first_s, RECOVERY_S)
        return max(FAILOVER_S_MIN, after_first_s, self.failover_s + min(self.failover_s, RECOVERY_S))

    def timing(self, fault: ClusterFault, *, spares_leader: bool = False, blind: bool = False) -> Timing:
        """Return the durations of a case of `fault`. A `blind` case has no way to see which node leads."""
        measured_s = self.failover_s
        deposes = fault.deposes and not spares_leader
        failover_s = self._allowed_s
        failover_s = failover_s if deposes else min(failover_s, FAILOVER_S)
        restart_s = (self.recovery_s if deposes or fault.restarts else RECOVERY_S) / 2
        if fault.restarts and fault.for_s:
            failover_s = max(failover_s, restart_s)
        # One wait may fail because a replica was catching up.
        futile = (self.given_up.total() if measured_s is None else self.given_up[fault]) > 1
        patience_s = GIVE_UP_S if fault.fails_over and not futile else min(failover_s, GIVE_UP_S)
        doubt_s = 1.25 * (measured_s or 0) if blind and deposes and not (fault.silences or self.direct) else 0
        patience_s = max(patience_s, fault.min_s, doubt_s + FAILOVER_S_MIN / 2)
        # TCP doubles its pauses, so a connection may stay silent for as long again as it was cut.
        return Timing(
            patience_s=math.ceil(patience_s),
            failover_s=math.ceil(max(failover_s, fault.min_s)),
            doubt_s=math.ceil(doubt_s),
            restart_s=math.ceil(restart_s),
            recovery_s=math.ceil(self.recovery_s + fault.min_s),
            mixes_leases=self.mixes_leases,
        )

    def on_used_cluster(self, timing: Timing) -> Timing:
        """Return the durations of a case whose cluster has had other faults."""
        patience_s = duty.patience_s(max(2 * timing.failover_s, timing.recovery_s, timing.progress_s))
        if self.failover_s is None or patience_s >= timing.patience_s:
            return timing
        return replace(timing, patience_s=patience_s, is_tentative=not self.has_run_out)

    def was_too_short(self, failover: Failover, timing: Timing) -> bool:
        """Return whether a fault ended sooner than a failover has since taken, and would last longer with `timing`."""
        doubted = timing.doubt_s > 0 and not failover.interrupted
        return (doubted or math.isinf(failover.seconds)) and failover.lasted_s < (self.failover_s or 0)

    def notes(self, subject: LockUnderTest) -> Iterator[str]:
        """Yield what the user should know about a service that fails over or restarts slowly."""
        if (self.failover_s or 0) > FAILOVER_S:
            took = f"the slowest failover took {self.failover_s:.0f} s and a start {self.boot_s:.0f} s"
            yield Aside(f"{took}, so the cluster cases were lengthened to match")
        expiry_s = subject.expiry_s(subject.lease_s)
        longer = {"failover": self.failover_s} if self.failover_s and self.failover_s > expiry_s else {}
        longer |= {"restart": self.restart_s} if self.restart_s > expiry_s * (not self.restart_excused) else {}
        if subject.kept_alive and longer:
            took = " and ".join(f"a {name} took {took_s:.0f} s" for name, took_s in longer.items())
            # A shorter lease may be due for renewal when the outage begins, which exempts its loss.
            lease_s = math.ceil(1.25 * max(longer.values()) / RENEWED_WITH_LEFT)
            if subject.promises.lease == "session" and subject.promises.session_timeout_s:
                remedy = f"lengthen the session's timeout to {lease_s} s"
            elif lease_s * 1000 in LEASES_MS:
                remedy = f"use --lease {lease_s}s, and configure any lease that the servers fix to match"
            else:
                remedy = f"run a scenario with a lease of {lease_s} s"
            yield (
                f"{took}, and a lock that is not kept alive ends after {expiry_s:g} s. A held lock may rightly end"
                f" meanwhile, so whether a {' or a '.join(longer)} loses grants is untested; to test it, {remedy}"
            )
