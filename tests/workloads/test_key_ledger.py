"""Through which nodes the ledger asks for a held key."""

import random

from workloads.behaviours.key_ledger import KeyLedger

SERVING = ["n1", "n2", "n3"]


def ledger_after_the_return_of_n1():
    ledger = KeyLedger(random.Random(0))
    ledger.note_held("older")
    ledger.note_away({"n1", "n4"})
    ledger.note_held("newer")
    ledger.note_away({"n4", "n5"})
    return ledger


def test_a_node_that_returned_or_crashed_is_asked_for_every_key_until_it_has_answered():
    ledger = ledger_after_the_return_of_n1()
    ledger.note_crash(["n2"])
    assert ledger.nodes_to_ask("older", SERVING) == ledger.nodes_to_ask("newer", SERVING) == ["n1", "n2"]
    ledger.note_refusal("older", "n1")
    assert (ledger.nodes_to_ask("older", SERVING), ledger.nodes_to_ask("newer", SERVING)) == (["n2"], ["n1", "n2"])


def test_any_other_key_is_asked_for_through_one_node_until_all_have_returned():
    ledger = ledger_after_the_return_of_n1()
    ledger.note_refusal("older", "n1")
    assert {tuple(ledger.nodes_to_ask("older", SERVING)) for _ in range(30)} == {("n1",), ("n2",), ("n3",)}
    ledger.note_away(())
    assert ledger.nodes_to_ask("older", SERVING) == SERVING
