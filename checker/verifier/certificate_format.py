"""The certificate format: one sealed file with a proof for each claim, bound to its history."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

import msgspec

from checker.history import UNREADABLE
from checker.verifier.cycles import Point, Step

FORMAT = "fencepost-certificate-3"


class Rejected(Exception):
    """The certificate is not a valid proof for this history. The message gives the reason."""


class Promises(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The assumptions under which every verdict holds; see `checker.Options`."""

    clock_error: float = 0.0
    tokens_span_keys: bool = False
    tokens_dense: bool = False
    late_s_max: float | None = None


class Settled(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The outcome that the nodes' log gives to an operation of unknown outcome. The verifier takes it on trust.

    `outcome` is "ok", with the `token`, or "fail". `end` is the position by which it had taken effect.
    """

    operation: int
    outcome: str
    end: int | None = None
    token: int | None = None


class Witness(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The intervals in which a key was held, as parallel lists with one item per grant.

    `token` is None if no client observed it. The grant starts just after the event at position `enter`, and ends just
    after the event at `exit` (None: never). `acquire` is the position of the invoke that received the grant. Proofs
    about leases also give the start and end times, `entered_ns` and `left_ns`.
    """

    token: list[int | None]
    enter: list[int]
    exit: list[int | None]
    acquire: list[int]
    entered_ns: list[int] = []
    left_ns: list[int | None] = []


class Split(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A case split in a proof: a grant's start or end is no later than position `gap`, or it is later.

    Proofs about leases also give the time, `ns`. A case that is None is contradictory without further splitting.
    """

    key: str
    moment: Point
    gap: int
    ns: int | None = None
    until: Split | None = None
    later: Split | None = None


class Proof(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """The proof of one verdict.

    `witnesses` has each key's hold intervals. `cycle` is a contradiction, edge by edge, within `key`, or across keys if
    that is None. `split` is a tree of cases that are all impossible. `operations` has the invoke positions of a few
    operations that contradict each other directly.
    """

    verdict: str
    witnesses: dict[str, Witness] = {}
    key: str | None = None
    cycle: list[Step] = []
    split: Split | None = None
    operations: list[int] = []


class Certificate(msgspec.Struct, forbid_unknown_fields=True):
    """The proofs of a check's verdicts on one history.

    `history` is the SHA-256 digest of the history file, in hexadecimal. `seal` is the digest of this certificate,
    computed with `seal` empty. `settled` has the outcomes that were unknown to clients and taken from the nodes' logs.
    `unproved` gives the reason for each checked claim that has no proof.
    """

    format: str
    history: str
    promises: Promises
    settled: list[Settled]
    proofs: dict[str, Proof]
    unproved: dict[str, str]
    seal: str


def digest(path: str | os.PathLike[str]) -> str:
    with Path(path).open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def sealed(certificate: Certificate) -> str:
    """Return the certificate's seal: the SHA-256 digest of its contents with an empty `seal` field."""
    bare = msgspec.structs.replace(certificate, seal="")
    return hashlib.sha256(msgspec.json.encode(bare, order="deterministic")).hexdigest()


def load(path: str | os.PathLike[str]) -> Certificate:
    """Read a certificate. Raises Rejected if the file is unreadable or malformed."""
    try:
        data = Path(path).read_bytes()
        return msgspec.json.decode(data, type=Certificate)
    except OSError as problem:
        raise Rejected(f"{path}: cannot be read: {problem.strerror or problem}") from None
    except UNREADABLE as problem:
        raise Rejected(f"{path}: not a certificate in the format {FORMAT!r}: {problem}") from None
