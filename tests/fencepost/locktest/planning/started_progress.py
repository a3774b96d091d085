"""The progress of a test that has begun its cases."""

import math
from types import SimpleNamespace

from fencepost.campaigns.locktest.planning.progress import CaseProgress
from fencepost.campaigns.locktest.planning.state import LockTestState


def started():
    """Return the progress of a slow cluster's test, its agenda, and its clock."""
    rows = {"a": "reply lost", "b": "reply lost", "c": "partition", "d": "failover"}
    cases = {name: SimpleNamespace(name=name, row=row) for name, row in rows.items()}
    agenda = SimpleNamespace(
        open=cases, total=307, done=47, complete=True, waiting_for="", needed_s=None, spare_s=math.inf, beyond_limit=[]
    )
    agenda.required_s = 0
    now = [0.0]
    return CaseProgress(LockTestState(agenda=agenda), lambda: now[0]), agenda, now
