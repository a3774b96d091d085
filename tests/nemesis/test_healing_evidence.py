"""The evidence that a fault has ended, where the next one begins before the probes are back."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from cluster.places.base import Link, ProcessState
from nemesis.faults import link_probes
from nemesis.faults.client_processes import ClientKills
from nemesis.faults.cut_tracker import CutLinks
from nemesis.injector import Fault
from nemesis.spec import FaultSpec

WHOLE, SILENT = Link("n2", "n1"), Link("n1", "n2")


class HalfSilent:
    """A place at which n2 answers no probe."""

    def __init__(self):
        self.states = {"n1": ProcessState.RUNNING, "n2": ProcessState.RUNNING}
        self.probed = asyncio.Event()

    async def state(self, node):
        return self.states[node]

    async def set_cuts(self, links): ...

    async def probe_link(self, link, _timeout_s):
        self.probed.set()
        return link == WHOLE


@pytest.mark.parametrize("meanwhile", [ProcessState.DEAD, ProcessState.PAUSED, "cut"])
async def test_the_silence_of_the_next_fault_is_not_held_against_the_last(meanwhile):
    place = HalfSilent()
    cuts = CutLinks(place)
    said = asyncio.create_task(link_probes.Probes(place, ("n1", "n2"), cuts).confirm_healed([WHOLE, SILENT]))
    await place.probed.wait()
    if meanwhile == "cut":
        await cuts.add("f2", frozenset({SILENT}), None)
    else:
        place.states["n2"] = meanwhile
    assert await said == "probes pass n2->n1 again"


async def test_a_silence_without_a_reason_is_told(monkeypatch):
    monkeypatch.setattr(link_probes, "HEAL_BUDGET_S", 0.3)
    place = HalfSilent()
    said = await link_probes.Probes(place, ("n1", "n2"), CutLinks(place)).confirm_healed([SILENT])
    assert said == "the fault was removed, but no probe passed n1->n2 within 0.3 s"


@pytest.mark.parametrize(
    ("opened", "said"),
    [(True, "client-0 resumed"), (False, "the fault was undone, but client-0 has not restarted yet")],
)
async def test_a_killed_client_goes_on_only_with_a_new_process(opened, said):
    library = SimpleNamespace(process=lambda name: SimpleNamespace(name=name, opened=opened))
    fault = Fault("f1", "client-kill", ("client-0",), {}, FaultSpec("client-kill", "one"), "it")
    assert await ClientKills(None, library).confirm(fault) == said
