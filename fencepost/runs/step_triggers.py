"""Notifies scripted clients when the `when` condition of a step is met."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from checker.history import NEMESIS, Event
from cluster.errors import PlaceError
from cluster.places.base import Place
from cluster.trigger_spec import Trigger
from nemesis.injector import Skipped
from nemesis.triggers import await_trigger
from workloads.scripted_steps import MOMENT
from workloads.spec import Step


async def await_triggers(
    place: Place, steps: Sequence[Step], record: Callable[..., Event], tell: Callable[[Event], None]
) -> None:
    """Wait for the `when` conditions of all steps concurrently.

    Record each as seen or missed, and pass the recorded event to `tell`.
    """

    async def wait(position: int, step: Step, wanted: Trigger) -> None:
        await asyncio.sleep(step.at_ns / 1e9)
        try:
            detail = {"seen": await await_trigger(place, place.nodes, wanted)}
            await asyncio.sleep(wanted.after_ns / 1e9)
        except (Skipped, PlaceError) as reason:
            detail = {"missed": str(reason)}
        tell(record(NEMESIS, "info", MOMENT, value={"step": position, **detail}))

    await asyncio.gather(
        *(wait(position, step, step.when) for position, step in enumerate(steps) if step.when is not None)
    )
