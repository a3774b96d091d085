"""A run that waits for its nodes, and a nemesis that waits for its evidence.

A nemesis gives up after a second or three, and skips the fault. A test that wants to see a fault take effect on a
busy machine has it wait longer for all that has to come. What is waited for in full, such as silence, stays as it is.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.places.processes import vdso_clock
from fencepost.runs import time_budgets
from nemesis import nemesis, targets, triggers
from nemesis.faults import (
    clients,
    clocks,
    disks,
    file_corruption,
    leader_transfers,
    link_probes,
    link_shaping,
    membership,
    partition,
)
from tests.patience import PATIENCE_S

#: For one answer.
ANSWER_S = 10.0
#: Less than a test's patience, so that the test hears why a fault was skipped.
EVIDENCE_S = PATIENCE_S / 3


def lengthen(put: Callable[[object, str, object], None] = setattr) -> None:
    for owner, name, value in (
        (vdso_clock, "STOP_BUDGET_S", ANSWER_S),
        (time_budgets, "START_BUDGET_S", PATIENCE_S),
        (time_budgets, "READY_BUDGET_S", PATIENCE_S),
        (nemesis, "STEP_BUDGET_S", PATIENCE_S),
        (nemesis, "HEAL_BUDGET_S", PATIENCE_S),
        (nemesis, "CONFIRM_BUDGET_S", PATIENCE_S),
        (triggers, "TRIGGER_BUDGET_S", EVIDENCE_S),
        (targets.find_leader, "__defaults__", (EVIDENCE_S,)),
        (link_probes.Probes.times, "__defaults__", (ANSWER_S, None)),
        (link_probes, "HEAL_BUDGET_S", EVIDENCE_S),
        (clients, "PASS_TIMEOUT_S", ANSWER_S),
        (clients, "HEAL_BUDGET_S", EVIDENCE_S),
        (clocks, "SILENCE_BUDGET_S", EVIDENCE_S),
        (clocks, "READINGS_MAX", 100),
        (file_corruption, "TAKE_BUDGET_S", EVIDENCE_S),
        (disks, "WRITE_BUDGET_S", EVIDENCE_S),
        (disks, "END_BUDGET_S", EVIDENCE_S),
        (link_shaping, "PASS_TIMEOUT_S", ANSWER_S),
        (link_shaping, "TRAFFIC_BUDGET_S", EVIDENCE_S),
        (partition, "TRAFFIC_BUDGET_S", EVIDENCE_S),
        (membership.configuration, "__defaults__", (EVIDENCE_S,)),
        (membership, "LEADER_BUDGET_S", EVIDENCE_S),
        (membership, "CHANGE_BUDGET_S", EVIDENCE_S),
        (leader_transfers, "MOVE_BUDGET_S", EVIDENCE_S),
    ):
        put(owner, name, value)
