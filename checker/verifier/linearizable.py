"""Verifies proofs about `linearizable`: whether each key's history is linearizable as a fenced lease lock.

The proof of `valid` is a witness: for every key, the intervals of history positions in which it was held, each with its
acquire. The proof of `invalid` is a precedence cycle or, across keys, a set of cases that are all impossible.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from checker.history import History, Operation
from checker.verifier import cross_key_cycles, cycles, witness
from checker.verifier.case_splits import Cases
from checker.verifier.certificate_format import Promises, Proof, Rejected
from checker.verifier.reference_sweep import Lock, count


def verify(history: History, promises: Promises, proof: Proof) -> None:
    """Raise Rejected unless the verdict is proved."""
    keys = history.by_key
    spans, dense = promises.tokens_span_keys and len(keys) > 1, promises.tokens_dense
    if proof.verdict == "valid":
        if spans and dense:
            raise Rejected("consecutive tokens across all keys cannot be proved")
        witness.replay(keys, proof.witnesses)
        if spans:
            witness.in_order(proof.witnesses)
        if dense:
            for of_key in proof.witnesses.values():
                witness.without_gaps(of_key)
        return
    try:
        if proof.key is None:
            if not spans:
                raise Rejected("the proof spans keys that share no token order")
            _refute_together(keys, proof, dense=dense)
        elif proof.key not in keys:
            raise Rejected(f"the history has no key {proof.key!r}")
        else:
            operations = keys[proof.key]
            lock = Lock(operations, dense=dense and not spans)
            cycles.verify(operations, lock.tokens, proof.cycle, lambda: count({"": lock})[""])
    except cycles.InvalidEdgeError as problem:
        raise Rejected(f"the proof is not a contradiction: {problem}") from None


def _refute_together(keys: Mapping[str, Sequence[Operation]], proof: Proof, *, dense: bool) -> None:
    locks = {name: Lock(operations) for name, operations in keys.items()}
    if proof.split is None:
        cross_key_cycles.verify(keys, proof.cycle, lambda: count(locks, one_order=True), dense=dense)
    else:
        Cases(locks, one_order=True, dense=dense).refute(proof.split)
