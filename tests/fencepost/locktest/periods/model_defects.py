"""Model clusters with a safety bug, and a run on a model."""

import itertools
from unittest import mock

from fencepost.campaigns.locktest.periods import reduction
from tests.fencepost import typed
from tests.fencepost.fuzzing import constructed_search
from tests.fencepost.locktest.periods.model_cluster import Model, workers
from tests.fencepost.locktest.stories import without_docker  # noqa: F401

#: The periods up to the first in which all nodes crash, if the period with expiries needs its second try.
UNTIL_CRASH = 5


class KeepsLocksInMemory(Model):
    def healed(self, fault):
        if len(fault.targets) == 3:
            self.locks.clear()


class ElectionRepeatsTokens(Model):
    def elected(self):
        self.tokens = itertools.count(1)


def run(model, *command, cut_off=None, kinds=("kill",)):
    """Return the command's process, and what the second opinion has noticed in its periods."""
    noticed = set()
    with (
        constructed_search.searching(workers(model, noticed, cut_off), kinds),
        mock.patch.object(reduction, "TRIALS_MAX", 1),
    ):
        return typed.fencepost(*command), noticed
