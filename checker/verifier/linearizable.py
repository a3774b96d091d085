"""Verifies proofs about `linearizable`: the history of each key fits the fenced lease lock, or can't.

`valid` comes with a witness: for every key the intervals in which it was held, by whom, and in which gaps between
events they were entered and left. `invalid` comes with a cycle of what must come before what, or, of all keys together,
with cases each of which is impossible.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from checker.history import History, Operation
from checker.verifier import cycles, joint_cycles, witness
from checker.verifier.cases import Cases
from checker.verifier.counting import Lock, count
from checker.verifier.document import Promises, Proof, Rejected


def verify(history: History, promises: Promises, proof: Proof) -> None:
    """Raises Rejected unless the verdict is proved."""
    keys = history.by_key
    spans, dense = promises.tokens_span_keys and len(keys) > 1, promises.tokens_dense
    if proof.verdict == "valid":
        if spans and dense:
            raise Rejected("that tokens leave no gaps over all keys can't be proved")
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
                raise Rejected("a contradiction between keys that share no order of tokens")
            _refute_together(keys, proof, dense=dense)
        elif proof.key not in keys:
            raise Rejected(f"the history has no key {proof.key!r}")
        else:
            operations = keys[proof.key]
            lock = Lock(operations, dense=dense and not spans)
            cycles.verify(operations, lock.tokens, proof.cycle, lambda: count({"": lock})[""])
    except cycles.InvalidEdgeError as problem:
        raise Rejected(f"it is no contradiction: {problem}") from None


def _refute_together(keys: Mapping[str, Sequence[Operation]], proof: Proof, *, dense: bool) -> None:
    locks = {name: Lock(operations) for name, operations in keys.items()}
    if proof.split is None:
        joint_cycles.verify(keys, proof.cycle, lambda: count(locks, one_order=True), dense=dense)
    else:
        Cases(locks, one_order=True, dense=dense).refute(proof.split)
