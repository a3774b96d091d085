"""Makes certificates of many random histories and has them verified.

python -m tests.checker.proofs --histories 100000 --seed 1

Every verdict must be proved, or have a known reason why it is not; every proof must be accepted and name few
operations; and a proof of the opposite, made for another history, must be refused. Whether verdicts are true is found
out by `tests.checker.compare`.
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

import checker
from checker import Options, verifier
from checker.certificates.write import certify, seal
from checker.history import Event
from checker.verifier import Certificate, Proof, Rejected
from tests.checker import generate
from tests.checker.compare import history_of, timed_history_of

CLAIMS = tuple(verifier.CLAIMS)

#: What makes a proof one that anybody would want to read.
OPERATIONS_MAX = 8

#: Why there may be no proof.
UNPROVED = (
    "the verdict is unknown",
    "mutual exclusion cannot be proved for histories with nested acquires",
    "the history has nothing for this check",
    "consecutive tokens across all keys",
    "the history is not linearizable",
)


def write(path: Path, events: Sequence[Event]) -> Path:
    path.write_bytes(msgspec.json.Encoder().encode_lines(events))
    return path


def certified(path: Path, options: Options | None = None, claims: tuple[str, ...] = CLAIMS) -> Certificate:
    options = options or Options()
    return certify(path, checker.check_file(path, claims, options), options)


def proves(history: Path, certificate: Certificate) -> dict[str, str] | None:
    try:
        return verifier.verify(history, certificate)
    except Rejected:
        return None


def cited(proof: Proof) -> set[int]:
    """The operations that a proof is about."""
    found = set(proof.operations)
    steps = list(proof.cycle)
    while steps:
        step = steps.pop()
        found |= {of for what, of in (step.before, step.after) if what in ("invoke", "end")}
        steps += step.since
    return found


def with_writes(rng: random.Random, events: list[Event]) -> list[Event]:
    """With a few operations of the guarded resource behind them, some of which overlap; on a key that nobody locked, so
    that no token of theirs is made up."""
    found = list(events)
    tokens = sorted(rng.randrange(9) for _ in range(4))
    if rng.random() < 0.3:
        rng.shuffle(tokens)
    for process, token in enumerate(tokens, 10**6):
        found.append(Event(len(found), events[-1].time, process, "invoke", "write", "w", {"token": token}))
        if rng.random() < 0.8:
            found.append(Event(len(found), events[-1].time, process, "ok", "write", "w"))
    return found


def with_last_phase(rng: random.Random, events: list[Event]) -> list[Event]:
    """With a phase behind them in which every key is taken once more; mostly after all leases are over."""
    found = [*events, Event(len(events), events[-1].time, "nemesis", "info", "phase", None, {"name": "final"})]
    time = events[-1].time + rng.choice([0, 10**10])
    for process, key in enumerate(sorted({event.key for event in events if event.key is not None}), 2 * 10**6):
        found.append(Event(len(found), time, process, "invoke", "acquire", key, {"lease_ms": 1}))
        if rng.random() < 0.7:
            found.append(Event(len(found), time, process, "ok", "acquire", key, {"token": 10**6 + process}))
        else:
            found.append(Event(len(found), time, process, "fail", "acquire", key, None, "timeout"))
    return found


class Prover:
    """`proved` counts proofs by claim and verdict; `last` are the last ones, for attempts to use them elsewhere."""

    def __init__(self, seed: int, path: Path) -> None:
        self.proved: Counter[tuple[str, str]] = Counter()
        self._last: dict[tuple[str, str], Proof] = {}
        self._seed = seed
        self._path = path

    def complaints(self, number: int) -> Iterator[str]:
        """What is wrong with the certificate of the history with this number."""
        rng = random.Random(f"{self._seed}/{number} proofs")
        events, options = self._history(rng, number)
        if not events:
            return
        path = write(self._path, events)
        results = checker.check_file(path, CLAIMS, options)
        certificate = certify(path, results, options)
        for claim, why in certificate.unproved.items():
            if not why.startswith(UNPROVED):
                yield f"{number}: no proof for {claim}: {why}"
        try:
            verdicts = verifier.verify(path, certificate)
        except Rejected as problem:
            yield f"{number}: refused: {problem}"
            return
        for claim, verdict in verdicts.items():
            proof = certificate.proofs[claim]
            if verdict != results.claims[claim].verdict:
                yield f"{number}: proved that {claim} is {verdict}"
            if len(cited(proof)) > OPERATIONS_MAX:
                yield f"{number}: the proof for {claim} is about {len(cited(proof))} operations"
            other = self._last.get((claim, "valid" if verdict == "invalid" else "invalid"))
            if other is not None and proves(path, seal(msgspec.structs.replace(certificate, proofs={claim: other}))):
                yield f"{number}: a proof of another history shows that {claim} is {other.verdict}"
            self._last[claim, verdict] = proof
            self.proved[claim, verdict] += 1

    def _history(self, rng: random.Random, number: int) -> tuple[list[Event], Options]:
        timed, clock_error = timed_history_of(self._seed, number)
        several = (
            generate.crowded(rng, rng.choice(["ab", "abc"])) if number % 4 == 0 else history_of(self._seed, number)
        )
        events = timed if number % 2 else several
        if events and rng.random() < 0.5:
            events = with_writes(rng, events)
        if events and rng.random() < 0.5:
            events = with_last_phase(rng, events)
        spans, dense = rng.random() < 0.5, rng.random() < 0.3
        return events, Options(clock_error, spans, dense, late_s_max=rng.choice([None, 3e-9]))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--histories", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--first", type=int, default=0, help="the number of the first history")
    arguments = parser.parse_args()
    wrong = 0
    with tempfile.TemporaryDirectory() as folder:
        prover = Prover(arguments.seed, Path(folder) / "history.jsonl")
        for number in range(arguments.first, arguments.first + arguments.histories):
            for complaint in prover.complaints(number):
                wrong += 1
                print(complaint, flush=True)
            if (number + 1) % 1000 == 0:
                print(f"{number + 1 - arguments.first} histories, {wrong} complaints", flush=True)
    for (claim, verdict), count in sorted(prover.proved.items()):
        print(f"{claim} {verdict}: {count}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
