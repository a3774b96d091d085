"""Calls to plant into the events of a recorded run, on a lock of their own."""

from tests.fencepost.locktest import replay

KEY = "planted"
SECOND = 10**9 // replay.TICK_NS
#: A multiple of every number of clients, so that the process `FIRST + n` belongs to client n.
FIRST = 720_720


def call(process, f, terms, type="ok", after_s=0, **answer):
    """Return the events of a call, each with the ticks since the event before."""
    event = {"process": FIRST + process, "f": f, "key": KEY}
    return [(event | {"type": "invoke", "value": terms}, 1 + after_s * SECOND), (event | {"type": type, **answer}, 1)]
