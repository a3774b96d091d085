"""The published bugs, each with its buggy release, a control, one command and its symptom."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Release:
    """The tag of a project's image, and the other variables of its Compose file."""

    project: str
    tag: str
    settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def folder(self) -> Path:
        return Path(__file__).with_name(self.project.removesuffix("-server"))

    @property
    def image(self) -> str:
        return f"release-{self.project}:{self.tag}"

    @property
    def variables(self) -> dict[str, str]:
        return {"VERSION": self.tag, **self.settings}


@dataclass(frozen=True)
class Bug:
    buggy: Release
    control: Release
    adapter: str
    #: The symptom is a violation of one of these claims; in a search, on a cluster that had one of the faults `after`.
    claims: tuple[str, ...]
    after: tuple[str, ...] = ()
    #: The pattern for `fencepost test -k`; None for a bug that is left to `fencepost fuzz`.
    case: str | None = None
    #: The plain script's choices of how many nodes to kill at once; empty if it cannot show the bug.
    script_kills: tuple[int, ...] = ()
    script_clients: int = 24

    def is_shown_by(self, claims: Collection[str], faults: Collection[str] = ()) -> bool:
        if self.after and set(self.after).isdisjoint(faults):
            return False
        return not set(self.claims).isdisjoint(claims)


@dataclass(frozen=True)
class Measurement:
    """One seed's result. Times are from the start of the command, and `symptom_s` is None if there was no symptom."""

    symptom_s: float | None
    seconds: float
    node_faults: int
    successful_calls: int
    remark: str = ""


_ETCD = Release("etcd", "3.5.1"), Release("etcd", "trixie")
# In 3.5.1, bug 13766 gives the same symptom. The last batch of a compaction must be full, so batches are small.
_ETCD_COMPACTING = Release("etcd", "bookworm", {"BATCH": "10"}), Release("etcd", "trixie", {"BATCH": "10"})
_NATS = Release("nats-server", "2.12.1", {"SYNC": "120s"}), Release("nats-server", "2.12.1", {"SYNC": "always"})
# We know no release with a fix, so the controls are the workarounds.
_NOMAD = Release("nomad", "1.11.3")
_NOMAD_EXPIRY = _NOMAD, Release("nomad", "1.11.3", {"AWAIT_EXPIRY": "true"})
_NOMAD_NODE_ID = _NOMAD, Release("nomad", "1.11.3", {"SYNC_NODE_ID": "true"})
# Both releases have a bug in snapshots with the same symptom, which the search usually finds first.
_SAFE_SNAPSHOTS = {"SAFE_SNAPSHOTS": "true"}
_PYSYNCOBJ = Release("pysyncobj", "0.3.14", _SAFE_SNAPSHOTS), Release("pysyncobj", "0.3.17", _SAFE_SNAPSHOTS)
_ZOOKEEPER = Release("zookeeper", "bookworm"), Release("zookeeper", "trixie")
_ZOOKEEPER_SNAPSHOT = _ZOOKEEPER[0], Release("zookeeper", "bookworm", {"SYNC_SNAPSHOTS": "true"})

_DIVERGENCE = ("fencing", "agreement")
_LOST_GRANT = ("mutual-exclusion", "fencing")

BUGS = {
    # With renewals, the search would spend its time on another bug, which it finds first.
    "etcd-13766": Bug(*_ETCD, "txn_lock:Unrenewed", _DIVERGENCE, after=("kill", "power-cut"), script_kills=(1,)),
    "etcd-14685": Bug(*_ETCD, "txn_lock:TxnLock", _DIVERGENCE, case="cluster.power-command-defrag"),
    "etcd-15247": Bug(*_ETCD, "txn_lock:Plain", ("mutual-exclusion",), case="cluster.disk-stall"),
    "etcd-17780": Bug(*_ETCD_COMPACTING, "txn_lock:TxnLock", _DIVERGENCE, after=("command",)),
    "nats-7564": Bug(*_NATS, "bucket_lock:BucketLock", _LOST_GRANT, case="cluster.power-all"),
    "nats-7567": Bug(*_NATS, "bucket_lock:BucketLock", _LOST_GRANT, case="cluster.power-one"),
    "nomad-late-release": Bug(*_NOMAD_EXPIRY, "nomad_lock:NomadLock", ("mutual-exclusion",), case="at-expiry"),
    "nomad-node-id": Bug(*_NOMAD_NODE_ID, "nomad_lock:NomadLock", ("crashes", "recovery"), after=("power-cut",)),
    "pysyncobj-202": Bug(
        *_PYSYNCOBJ,
        "table_lock:TableLock",
        _LOST_GRANT,
        after=("kill", "stop"),
        script_kills=(0, 1, 1, 1, 2, 3),
        script_clients=6,
    ),
    "pysyncobj-202-test": Bug(*_PYSYNCOBJ, "table_lock:TableLock", _LOST_GRANT, case="cluster.deposed-election"),
    "pysyncobj-snapshot": Bug(Release("pysyncobj", "0.3.17"), _PYSYNCOBJ[1], "table_lock:TableLock", _LOST_GRANT),
    "zookeeper-4785": Bug(*_ZOOKEEPER, "recipe_lock:ThreeNodes", _DIVERGENCE),
    "zookeeper-4925": Bug(_ZOOKEEPER[1], _ZOOKEEPER[0], "recipe_lock:RecipeLock", ("mutual-exclusion",)),
    "zookeeper-snapshot": Bug(*_ZOOKEEPER_SNAPSHOT, "recipe_lock:ThreeNodes", _LOST_GRANT, after=("power-cut",)),
}
