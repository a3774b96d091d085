"""Certificates prove every verdict to a verifier that shares no code with the checker, and nothing but the verdict."""

from __future__ import annotations

import ast
import json
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checker import Options, verifier
from checker.certificates.write import seal
from checker.history import Event, History
from checker.verifier import Certificate, Promises, Proof, Rejected, Witness
from tests.checker import exhaustive, generate, script
from tests.checker.proofs import CLAIMS, Prover, certified, cited, proves, write
from tests.checker.samples import sizes
from tests.checker.scripts import EITHER_WAY, LOST_EITHER_WAY, SCRIPTS

SAMPLE = 400
TAMPERINGS = 1000


SPANNING = Options(tokens_span_keys=True)
DENSE = Options(tokens_dense=True)
DENSE_SPANNING = Options(tokens_dense=True, tokens_span_keys=True)


@sizes(150, SAMPLE)
def test_every_verdict_can_be_proved(histories: int, tmp_path: Path) -> None:
    """And a proof of one history is none of another."""
    prover = Prover(21, tmp_path / "history.jsonl")
    assert [complaint for number in range(histories) for complaint in prover.complaints(number)] == []
    assert min(prover.proved[claim, verdict] for claim in CLAIMS for verdict in ("valid", "invalid")) > 5


@pytest.mark.parametrize("name", SCRIPTS)
def test_scripts(name: str, tmp_path: Path) -> None:
    events = script.events(SCRIPTS[name])
    path = write(tmp_path / "history.jsonl", events)
    proved = verifier.verify(path, certified(path, claims=("linearizable",)))
    assert proved == {"linearizable": "valid" if exhaustive.linearizable(events) else "invalid"}


def granted_twice(rng: random.Random) -> list[Event]:
    events = generate.valid(rng, operations=60)
    lost = next(e for e in events if e.type == "ok" and e.f == "acquire" and e.value)
    end = len(events)
    again = [
        msgspec.structs.replace(lost, index=end + i, time=events[-1].time, process=10**6, type=t, value=v)
        for i, (t, v) in enumerate([("invoke", None), ("ok", lost.value)])
    ]
    return [*events, *again]


def scripted(text: str) -> Callable[[random.Random], list[Event]]:
    return lambda _: script.events(text)


@dataclass(frozen=True)
class Kind:
    """A kind of proof: a history, and the rule of an edge by which it is refused if that is by a cycle."""

    make: Callable[[random.Random], list[Event]]
    verdict: str = "invalid"
    rule: str | None = None
    claim: str = "linearizable"
    options: Options = field(default_factory=Options)


GAP = "1 acquire a\n1 ok 2\n2 acquire a\n2 ok 4"
WRITES = "1 write a 2\n1 ok\n2 write a {second}\n2 ok"
OVERLAP = "1 acquire a\n1 ok 1\n@ {at}\n2 acquire a\n2 ok 2"
#: Between 0.1 s and 3 s there is no time for two leases of 2 s each.
TWO_LEASES = """
    1 acquire a
    @ 0.1
    2 acquire a
    1 ok 1
    @ 2.9
    2 ok 2
    @ 3
    3 acquire a
    3 ok 3
    """
#: Only one of the two who saw it held can have seen the unknown grant. If the other one saw token 1, that was lost.
COUNTED_LEASES = """
    9 acquire a
    9 info
    1 acquire a
    2 acquire a
    2 fail held
    3 inspect a
    3 ok null
    4 acquire a
    4 fail held
    5 inspect a
    5 ok null
    1 ok 1
    """
LAST = 'nemesis phase {{"name": "final"}}\n1 acquire a wait_ms=3000\n@ 3\n1 {end}'
#: The first client hung up at once, under a lease that outlasts the run; the leader changes before or after that.
HUNG_UP = """
    nemesis leader {{"node": "n1", "term": 1}}
    {before}
    2 acquire a lease_ms=90000 abandon_ms=0
    2 info connection-lost
    {after}
"""
CHANGE = 'nemesis leader {"node": "n2", "term": 2}'
LATE = "1 acquire a\n1 ok 1\n@ 4\n1 release a 1\n1 ok"

KINDS: dict[str, Kind] = {
    "valid": Kind(lambda rng: generate.valid(rng, operations=60), "valid"),
    "twice": Kind(granted_twice, rule="once"),
    "forced": Kind(scripted(SCRIPTS["refused-while-free"]), rule="leave"),
    "counted": Kind(scripted(SCRIPTS["ghost-used-up-by-a-token"]), rule="counted"),
    "over all keys, valid": Kind(scripted("1 acquire a\n1 ok 1\n2 acquire b\n2 ok 2"), "valid", options=SPANNING),
    "over all keys, grants": Kind(
        scripted("1 acquire a\n1 ok 2\n2 acquire b\n2 ok 1"), rule="grants", options=SPANNING
    ),
    "over all keys, once": Kind(
        scripted("1 acquire a\n1 ok 1\n2 acquire b\n2 info\n3 inspect b\n3 ok 1"), rule="once", options=SPANNING
    ),
    "over all keys, counted": Kind(
        scripted("1 acquire b\n8 acquire b\n8 fail held\n9 acquire a\n7 inspect b\n7 ok 9\n9 ok 4"),
        rule="counted",
        options=SPANNING,
    ),
    "over all keys, case by case": Kind(scripted(EITHER_WAY), options=SPANNING),
    "no gaps, valid": Kind(scripted(f"9 acquire a\n9 info\n{GAP}"), "valid", options=DENSE),
    "no gaps, counted": Kind(scripted(f"{GAP}\n3 acquire a\n3 info"), rule="counted", options=DENSE),
    "no gaps, though some are left": Kind(
        scripted("1 acquire a\n1 ok 3\n2 inspect a\n2 ok null\n2 acquire a\n2 fail held\n1 acquire a\n1 ok 7"),
        rule="leave",
        options=DENSE,
    ),
    "no gaps over all keys": Kind(
        scripted("1 acquire a\n1 ok 1\n2 acquire b\n2 ok 4\n3 acquire b\n3 info"), rule="gaps", options=DENSE_SPANNING
    ),
    "fencing, valid": Kind(lambda rng: generate.valid(rng, operations=60), "valid", claim="fencing"),
    "fencing": Kind(granted_twice, claim="fencing"),
    "resource, valid": Kind(scripted(WRITES.format(second=3)), "valid", claim="resource"),
    "resource": Kind(scripted(WRITES.format(second=1)), claim="resource"),
    "leases, valid": Kind(scripted(OVERLAP.format(at=3)), "valid", claim="leases"),
    "leases, early": Kind(scripted(OVERLAP.format(at=1)), rule="lease", claim="leases"),
    "leases, early together": Kind(scripted(TWO_LEASES), rule="lease", claim="leases"),
    "leases, early however counted": Kind(scripted(COUNTED_LEASES), rule="counted", claim="leases"),
    "leases, early case by case": Kind(scripted(LOST_EITHER_WAY), claim="leases"),
    "leases, late": Kind(scripted(LATE), claim="leases", options=Options(late_s_max=1.0)),
    "ghosts, valid": Kind(scripted(LAST.format(end="ok 1")), "valid", claim="ghosts"),
    "ghosts, of a client that hung up": Kind(
        scripted(HUNG_UP.format(before=CHANGE, after="") + LAST.format(end="fail timeout")), claim="ghosts"
    ),
    "ghosts, forgotten with its leader, valid": Kind(
        scripted(HUNG_UP.format(before="", after=CHANGE) + LAST.format(end="fail timeout\n9 acquire b\n9 ok 9")),
        "valid",
        claim="ghosts",
    ),
    "ghosts": Kind(scripted(LAST.format(end="fail timeout")), claim="ghosts"),
    "mutual exclusion, valid": Kind(scripted(OVERLAP.format(at=3)), "valid", claim="mutual-exclusion"),
    "mutual exclusion, renewed": Kind(
        scripted("1 acquire a\n1 ok 1\n1 renew a 1 lease_ms=5000\n1 ok\n@ 3\n2 acquire a\n2 ok 2"),
        claim="mutual-exclusion",
    ),
    "mutual exclusion": Kind(scripted(OVERLAP.format(at=1)), claim="mutual-exclusion"),
}


@pytest.mark.parametrize("name", KINDS)
@sizes(150, TAMPERINGS)
def test_whatever_is_changed_is_noticed(histories: int, name: str, tmp_path: Path) -> None:
    """Random changes: none is accepted, and with a new seal none proves the opposite."""
    rng = random.Random(5)
    kind = KINDS[name]
    path = write(tmp_path / "history.jsonl", kind.make(rng))
    certificate = certified(path, kind.options, (kind.claim,))
    assert verifier.verify(path, certificate) == {kind.claim: kind.verdict}
    assert kind.rule is None or kind.rule in {step.rule for step in certificate.proofs[kind.claim].cycle}
    assert len(cited(certificate.proofs[kind.claim])) <= 8
    assert ("case by case" in name) is (certificate.proofs[kind.claim].split is not None)
    document = json.loads(msgspec.json.encode(certificate))
    for _ in range(histories):
        changed = _changed(rng, document)
        try:
            tampered = msgspec.json.decode(json.dumps(changed).encode(), type=Certificate)
        except msgspec.ValidationError:
            continue
        assert proves(path, tampered) is None
        if tampered.promises == certificate.promises and tampered.settled == certificate.settled:
            # Some other witness is often as good: a moment a little later, say.
            assert (proves(path, seal(tampered)) or {}).get(kind.claim) in (None, kind.verdict)


def _changed(rng: random.Random, document: Any) -> Any:
    """A copy with one value changed, dropped or doubled."""
    changed = json.loads(json.dumps(document))
    places: list[tuple[Any, Any]] = []

    def walk(node: Any) -> None:
        items = node.items() if isinstance(node, dict) else enumerate(node)
        for name, value in list(items):
            places.append((node, name))
            if isinstance(value, dict | list):
                walk(value)

    walk(changed)
    while changed == document:
        node, name = rng.choice(places)
        value = node[name]
        match rng.randrange(4):
            case 0 if isinstance(value, int):
                node[name] = value + rng.choice([-3, -2, -1, 1, 2, 3])
            case 0 if isinstance(value, str):
                node[name] = rng.choice(["valid", "invalid", "a", "", value + "0", value[::-1]])
            case 1 if isinstance(node, list):
                node.insert(name, value)
            case 2:
                del node[name]
            case 3:
                node[name] = rng.choice([None, 0, [], {}, "valid"])
    return changed


def test_every_event_of_the_history_matters(tmp_path: Path) -> None:
    path = write(tmp_path / "history.jsonl", script.events(SCRIPTS["expired-then-granted"]))
    certificate = certified(path)
    path.write_bytes(path.read_bytes().replace(b'"time":0', b'"time":1', 1))
    with pytest.raises(Rejected, match="for another history, or the history was changed"):
        verifier.verify(path, certificate)


def refute(text: str, proof: Proof, complaint: str, claim: str = "linearizable", **promises: Any) -> None:
    certificate = Certificate(verifier.FORMAT, "", Promises(**promises), [], {claim: proof}, {}, "")
    with pytest.raises(Rejected, match=complaint):
        verifier.verify_claims(History.of(script.events(text)), certificate)


HELD = "1 acquire a\n1 ok 5\n2 acquire a\n2 fail held\n1 release a 5\n1 ok\n3 inspect a\n3 ok null"


def test_an_opposite_verdict_is_not_believed() -> None:
    refute(HELD, Proof("valid"), "keys differ from")
    refute(HELD, Proof("invalid", key="a"), "a cycle must have 1 to")
    refute(HELD, Proof("invalid", key="b"), "no key 'b'")
    refute(HELD, Proof("invalid"), "share no token order")
    refute(HELD, Proof("unknown"), "the verdict is 'unknown'")
    refute(HELD, Proof("valid"), "'beliefs' cannot be proved", "beliefs")
    for operations in ([], [0], [0, 2], [2, 0], [0, 0], [0, 99]):
        refute(HELD, Proof("invalid", operations=operations), "do not contradict each other", "fencing")
        refute(HELD, Proof("invalid", operations=operations), "do not contradict each other", "resource")
        refute(HELD, Proof("invalid", operations=operations), "do not contradict each other", "mutual-exclusion")
    refute(HELD, Proof("valid"), "clock_error must be", "mutual-exclusion", clock_error=-1.0)


def witness(text: str, **columns: Any) -> None:
    proofs = {"linearizable": Proof("valid", witnesses={"a": Witness(**columns)})}
    certificate = Certificate(verifier.FORMAT, "", Promises(), [], proofs, {}, "")
    verifier.verify_claims(History.of(script.events(text)), certificate)


def test_a_witness_by_hand() -> None:
    witness(HELD, token=[5], enter=[0], exit=[4], acquire=[0])


@pytest.mark.parametrize(
    ("columns", "complaint"),
    [
        ({"token": [], "enter": [], "exit": [], "acquire": []}, "does not explain the acquire at 0"),
        ({"token": [5], "enter": [1], "exit": [4], "acquire": [0]}, "was not pending at position 1"),
        ({"token": [5], "enter": [0], "exit": [5], "acquire": [0]}, "does not explain the release at 4"),
        ({"token": [5], "enter": [0], "exit": [1], "acquire": [0]}, "does not explain the acquire at 2"),
        ({"token": [5], "enter": [0], "exit": [None], "acquire": [0]}, "does not explain the release"),
        ({"token": [6], "enter": [0], "exit": [4], "acquire": [0]}, "got a different token"),
        ({"token": [5], "enter": [0], "exit": [4], "acquire": [2]}, "not an acquire that can have been granted"),
        ({"token": [5], "enter": [4], "exit": [0], "acquire": [0]}, "out of order"),
        ({"token": [5], "enter": [0], "exit": [], "acquire": [0]}, "differ in length"),
        ({"token": [5, None], "enter": [0, 4], "exit": [4, 4], "acquire": [0, 0]}, "grants one acquire twice"),
    ],
)
def test_a_wrong_witness_by_hand(columns: dict[str, Any], complaint: str) -> None:
    with pytest.raises(Rejected, match=complaint):
        witness(HELD, **columns)


@pytest.mark.parametrize("data", [b"", b"[]", b"{}", b"\xff", b'{"format":1}', b'{"a":' * 100_000])
def test_what_is_no_certificate(data: bytes, tmp_path: Path) -> None:
    path = tmp_path / "certificate.json"
    path.write_bytes(data)
    with pytest.raises(Rejected, match="not a certificate"):
        verifier.load(path)
    with pytest.raises(Rejected, match="cannot be read"):
        verifier.load(tmp_path / "missing.json")


def test_the_verifier_shares_nothing_with_the_checker_but_the_reading_of_histories() -> None:
    modules = sorted(Path(verifier.__file__).parent.glob("*.py"))
    assert len(modules) > 5
    for module in modules:
        assert set(_imported(module)) <= {"checker.history", "checker.verifier"}, module


def _imported(module: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(module.read_text())):
        if isinstance(node, ast.ImportFrom) and node.module is not None and node.module.startswith("checker"):
            yield ".".join(node.module.split(".")[:2])
        elif isinstance(node, ast.Import):
            yield from (name.name for name in node.names if name.name.startswith("checker"))
