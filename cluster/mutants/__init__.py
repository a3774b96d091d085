"""Deliberately broken lock nodes and clients, to measure whether the testbed finds the fault.

Each mutant is a small override of the real classes, never a switch inside them. `python -m cluster.mutants NAME
serve ...` runs one as `lockd serve ...` runs the real node.
"""

from __future__ import annotations

from typing import NamedTuple

from cluster.mutants import (
    clients,
    delayed_requests,
    elections_and_commits,
    grants,
    keys,
    lease_timers,
    lock_removal,
    membership,
    orphaned_locks,
    raft_log,
    reads,
    snapshots,
    tokens,
)
from cluster.node.client import Client
from cluster.node.core import Core
from cluster.node.storage import Storage


class Mutant(NamedTuple):
    """A deliberately broken variant of lockd: a description of its bug, and the classes that implement it."""

    description: str
    core_type: type[Core] = Core
    storage_type: type[Storage] = Storage
    client_type: type[Client] = Client


MUTANTS = {
    # tokens
    "counter-from-held-locks": Mutant(
        "the token counter is derived from the held locks instead of stored in the snapshot",
        tokens.CounterFromHeldLocks,
    ),
    "counter-not-in-snapshot": Mutant("a snapshot lacks the token counter", tokens.CounterNotInSnapshot),
    "token-from-wall-clock": Mutant("each node takes the token from its wall clock", tokens.TokenFromWallClock),
    # keys
    "keys-cut-short": Mutant("keys that share their first 64 characters are treated as one lock", keys.KeysCutShort),
    "keys-without-case": Mutant("keys that differ only in case are treated as one lock", keys.KeysWithoutCase),
    # grants
    "believed-unconfirmed": Mutant(
        "a grant is confirmed before its client has acknowledged it", grants.BelievedUnconfirmed
    ),
    "dead-waiter-blocks": Mutant("a waiter whose client is gone blocks the queue", grants.DeadWaiterBlocks),
    "every-node-grants": Mutant("each node grants on its own, without asking the others", grants.EveryNodeGrants),
    "forwarded-twice": Mutant("a duplicate of a forwarded request is served again", grants.ForwardedTwice),
    "grant-after-timeout": Mutant(
        "a waiter whose grant is in flight times out, and the grant is forgotten", grants.GrantAfterTimeout
    ),
    "grant-before-commit": Mutant("a grant is answered before it is committed", grants.GrantBeforeCommit),
    "last-waiter-first": Mutant("waiters are served last in, first out", grants.LastWaiterFirst),
    "queue-sorted-as-text": Mutant(
        "waiters are numbered and sorted as text: the tenth is served before the second", grants.NumbersAsText
    ),
    "two-grants-in-flight": Mutant("two grants for one key can be in flight at once", grants.TwoGrantsInFlight),
    "wakes-who-leaves": Mutant(
        "a lock freed just as the first waiter times out is not offered to the other waiters", grants.WakesWhoLeaves
    ),
    # releases and expiries
    "expire-ignores-token": Mutant(
        "lease timers outlive their locks, and an expiry removes whatever holds the key",
        lock_removal.ExpireIgnoresToken,
    ),
    "ghost-clean-up-any-holder": Mutant(
        "ghost clean-up releases the key regardless of its current holder", lock_removal.CleansUpAnyHolder
    ),
    "no-ghost-clean-up": Mutant(
        "a disconnected client's grant stays until its lease expires", lock_removal.NoGhostCleanUp
    ),
    "orphans-of-dead-leaders": Mutant(
        "a grant that a dead leader never announced stays until its lease expires", orphaned_locks.LeavesOrphans
    ),
    "release-ignores-token": Mutant("a release removes whatever holds the key", lock_removal.ReleaseIgnoresToken),
    "release-on-applied-state": Mutant(
        "a release is checked against the applied state only, ignoring uncommitted entries",
        lock_removal.ReleaseOnAppliedState,
    ),
    # leases
    "follower-removes": Mutant("a follower drops a lock when its own lease timer fires", lease_timers.FollowerRemoves),
    "countdown-ended-by-key": Mutant(
        "a lock granted in the same batch that ends the key's previous lock never expires",
        lease_timers.EndsByKey,
    ),
    "lease-from-queueing": Mutant("a waiter's lease counts from when it queued", lease_timers.FromQueueing),
    "lease-in-16-bits": Mutant("a lease of more than 65,535 ms ends too early", lease_timers.In16Bits),
    "lease-on-wall-clock": Mutant("leases are counted down by the wall clock", lease_timers.OnWallClock),
    "lease-restarted-by-leader": Mutant("every new leader restarts all leases", lease_timers.RestartedByLeader),
    "short-lease-behind-long": Mutant(
        "leases expire in start order, so a short one waits for earlier long ones", lease_timers.ShortBehindLong
    ),
    "timers-not-armed": Mutant(
        "locks that a node knows from its log or a snapshot have no lease timer", lease_timers.OnlyOfOwnGrants
    ),
    # reads
    "held-from-memory": Mutant(
        "a leader replies held without confirming that it is still the leader", reads.HeldFromMemory
    ),
    "not-held-from-projection": Mutant(
        "a not-held reply may depend on an uncommitted expiry", reads.NotHeldFromProjection
    ),
    "reads-before-term-start": Mutant(
        "a new leader reads before it has committed anything itself", reads.ReadsBeforeTermStart
    ),
    "reads-without-quorum": Mutant("inspect is answered without asking a majority", reads.ReadsWithoutQuorum),
    # elections and commitment
    "commit-with-minority": Mutant(
        "a leader commits entries without a majority", elections_and_commits.CommitWithMinority
    ),
    "counts-late-votes": Mutant(
        "a vote from an earlier term counts in the current election", elections_and_commits.CountsLateVotes
    ),
    "counts-votes-twice": Mutant("a duplicated vote is counted again", elections_and_commits.CountsVotesTwice),
    "deaf-leader-stays": Mutant(
        "a leader that cannot hear a majority does not step down", elections_and_commits.DeafLeaderStays
    ),
    "never-steps-down": Mutant(
        "a leader does not step down when it sees a later term", elections_and_commits.NeverStepsDown
    ),
    "no-noop": Mutant("a leader starts its term without a no-op entry", elections_and_commits.NoNoop),
    "no-pre-vote": Mutant("a node that was cut off comes back with a later term", elections_and_commits.NoPreVote),
    "older-term-commit": Mutant(
        "entries of older terms are committed by counting replicas", elections_and_commits.OlderTermCommit
    ),
    "term-not-persisted": Mutant("a node forgets the term when it restarts", elections_and_commits.TermNotPersisted),
    "vote-not-persisted": Mutant("a node forgets its vote when it restarts", elections_and_commits.VoteNotPersisted),
    "votes-twice": Mutant("a node votes for several candidates in one term", elections_and_commits.VotesTwice),
    # delayed messages
    "forgets-request-numbers": Mutant(
        "after any node restarts, a late duplicate of another node's request is served again",
        delayed_requests.ForgetsNumbers,
    ),
    "serves-earlier-terms": Mutant(
        "a request from an earlier term is served after it was reported as failed", delayed_requests.ServesEarlierTerms
    ),
    # membership
    "changes-too-early": Mutant(
        "a leader changes the members before it has committed an entry of its own term", membership.ChangesTooEarly
    ),
    "overlapping-changes": Mutant(
        "a membership change starts before the previous one is committed", membership.OverlappingChanges
    ),
    "removed-before-commit": Mutant(
        "a removal is reported before it commits, and the wiped node still counts as a voter",
        membership.DoneBeforeCommit,
    ),
    # log, snapshots, disk
    "answers-before-fsync": Mutant("a node answers before its log is on disk", raft_log.AnswersBeforeFsync),
    "applies-twice": Mutant(
        "a restarted node reapplies entries that its snapshot already contains", raft_log.AppliesTwice
    ),
    "cuts-at-damage": Mutant(
        "a damaged record and everything after it are discarded as a torn write", Core, raft_log.CutsAtDamage
    ),
    "cuts-behind-appends": Mutant(
        "a late duplicate of an append truncates the entries after it", raft_log.CutsBehindAppends
    ),
    "keeps-conflicts": Mutant("a follower keeps entries that the leader's log contradicts", raft_log.KeepsConflicts),
    "keeps-torn-tail": Mutant("a record torn by a crash stays in the log", Core, raft_log.KeepsTornTail),
    "merges-snapshots": Mutant("a snapshot is added to the state instead of replacing it", raft_log.MergesSnapshots),
    "mixes-snapshots": Mutant(
        "a snapshot that one leader began to send is completed with another leader's chunks", snapshots.MixesSnapshots
    ),
    "no-consistency-check": Mutant(
        "a follower appends entries without the log consistency check", raft_log.NoConsistencyCheck
    ),
    "owners-not-in-snapshot": Mutant(
        "snapshots omit lock owners, so orphaned grants are not released", snapshots.OwnersNotInSnapshot
    ),
    "snapshot-first-page": Mutant("only the first 1,000 locks of a snapshot are restored", snapshots.FirstPageOnly),
    # clients
    "client-acknowledges-late": Mutant(
        "a client acknowledges a grant that arrives after it has given up", client_type=clients.AcknowledgesLate
    ),
    "client-answers-by-key": Mutant(
        "a client matches a late reply to its next call for the same key", client_type=clients.AnswersByKey
    ),
    "client-asks-its-node": Mutant(
        "a client reads the holder from its own node, which may be stale", client_type=clients.AsksItsNode
    ),
    "client-counts-its-wait": Mutant(
        "a client counts its wait against the lease and reports the lock lost too early",
        client_type=clients.CountsWhatItWaited,
    ),
    "client-drops-token": Mutant(
        "a client discards the announced token of an acquire with an unknown outcome", client_type=clients.DropsToken
    ),
    "client-mixes-tokens": Mutant(
        "a client with several grants in flight returns the latest token for all of them",
        client_type=clients.OneTokenForAll,
    ),
    "client-remembers-refusals": Mutant(
        "a client caches a held reply for 100 ms", client_type=clients.RemembersRefusals
    ),
    "client-repeats-releases": Mutant(
        "a client retries a release and reports the retry's result", client_type=clients.RepeatsReleases
    ),
    "client-silence-is-refusal": Mutant(
        "a client reports an unanswered call as a definite failure", client_type=clients.SilenceIsRefusal
    ),
    "client-whole-seconds": Mutant("a client rounds leases down to whole seconds", client_type=clients.WholeSeconds),
}


def names() -> tuple[str, ...]:
    return tuple(MUTANTS)


def describe(name: str) -> str:
    """Return the mutant's description. Raises KeyError for an unknown name."""
    return MUTANTS[name].description
