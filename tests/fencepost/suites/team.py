"""A team that runs the real `fencepost suite` every night, on a lock whose bugs show on some of its clusters.

Simulated runs of lockd's mutants stand in for real nodes. Each distinct run is made once, and then copied.
"""

import contextlib
import json
import math
import random
import shutil
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

from cluster.mutants import MUTANTS, Mutant
from fencepost.basics.atomic_files import document
from fencepost.campaigns.replays import decision
from fencepost.findings import storage
from fencepost.runs import runner
from fencepost.runs.store import layout
from fencepost.scenario import dump
from tests.fencepost.typed import fencepost

LATE_EXPIRY, ANY_TOKEN = "short-lease-behind-long", "release-ignores-token"
UNFAIR, MINORITY = "last-waiter-first", "commit-with-minority"
CLUSTER = "place: sim\nnodes: 3\n"
#: LATE_EXPIRY fails `takeover`, and so ends the story before the release that shows ANY_TOKEN.
TAKEOVER = f"""{CLUSTER}workload:
  lease: 8s
  steps:
    - {{id: long, client: 0, do: acquire, key: a, needs: granted}}
    - {{id: short, after: long, client: 1, do: acquire, key: b, lease: 1s, needs: granted}}
    - {{id: takeover, after: short, client: 2, do: acquire, key: b, expect: granted, within: 2s}}
    - {{id: late, after: takeover, client: 1, do: release}}
    - {{id: third, after: late, client: 3, do: acquire, key: b, needs: answered}}
"""
QUEUE = f"""{CLUSTER}workload:
  lease: 5s
  steps:
    - {{id: own, client: 0, do: acquire, needs: granted}}
    - {{id: first, after: own, client: 1, do: acquire, wait: 4s, expect: granted}}
    - {{id: second, after: first.started, at: 1s, client: 2, do: acquire, wait: 4s}}
    - {{after: second.started, at: 1s, client: 0, do: release}}
"""
#: With MINORITY, the seed 5 shows two holders, and 4 only a stale token.
SPLIT = f"""{CLUSTER}time_limit: 5s
seed: 5
checks: [mutual-exclusion, fencing]
workload: {{kind: mutex, clients: 6, keys: 6, rate: 40/s, lease: 3s, hold: 100ms..400ms}}
nemesis: [{{fault: partition, shape: isolated-leader, at: 1s, for: 3s}}]
"""
MILD_SPLIT = SPLIT.replace("seed: 5", "seed: 4")
_run = runner.run


class Killed(BaseException):
    pass


class Runs:
    """The simulated runs that teams share."""

    def __init__(self, store):
        self._store, self._made = store, {}

    def of(self, scenario, bugs, console, **options):
        key = dump(scenario), bugs, options.get("stop_at")
        if key not in self._made:
            cores = tuple(MUTANTS[bug].core_type for bug in bugs)
            with mock.patch.dict(MUTANTS, ours=Mutant("", type("Core", cores, {})) if cores else Mutant("")):
                self._made[key] = _run(replace(scenario, mutant="ours"), self._store, console, **options)
        return self._made[key]


class Team:
    """`rates` has the share of clusters that show each bug. `outcomes` are those of the last command's runs."""

    def __init__(self, folder, runs, seed=0, **scenarios):
        self.folder, self.scenarios = folder, scenarios
        self.rates, self.accepted, self.outcomes, self.commit = {}, [], [], 0
        self.expired = set()
        self._runs, self._draws, self._runs_max = runs, random.Random(seed), math.inf

    @property
    def findings(self):
        return storage.load(self.folder / "store/findings")

    def night(self, *options, commit=True, killed_after=math.inf):
        """Return the exit code, or None if the suite is killed after so many runs."""
        self.commit += commit
        for name, text in self.scenarios.items():
            (self.folder / f"{name}.yaml").write_text(text)
        ends = {name: {"until": "2020-01-01"} for name in self.expired}
        accepted = [{"signature": name, "reason": "known", **ends.get(name, {})} for name in self.accepted]
        (self.folder / "accepted.yaml").write_text(json.dumps({"accepted": accepted}))
        (self.folder / "night.yaml").write_text(json.dumps({"scenarios": [f"{name}.yaml" for name in self.scenarios]}))
        files = "--accepted", "accepted.yaml", "--summary", "summary.json"
        return self.command("suite", "night.yaml", *files, *options, killed_after=killed_after)

    @property
    def summary(self):
        return document(self.folder / "summary.json")

    def rename(self, old, new):
        self.scenarios = {new if name == old else name: text for name, text in self.scenarios.items()}
        (self.folder / f"{old}.yaml").unlink(missing_ok=True)

    def command(self, *arguments, killed_after=math.inf):
        self.outcomes, self._runs_max = [], killed_after
        with (
            mock.patch.object(runner, "run", self._run),
            mock.patch.object(decision, "places", SimpleNamespace(loop_factory=lambda _: None)),
            mock.patch.dict(MUTANTS, ours=Mutant("")),
            contextlib.suppress(Killed),
        ):
            self.done = fencepost(*arguments, cwd=self.folder)
            return self.done.returncode
        return None

    def _run(self, scenario, store, console, on_violation=None, **options):
        if len(self.outcomes) >= self._runs_max:
            raise Killed
        bugs = tuple(bug for bug, rate in sorted(self.rates.items()) if self._draws.random() < rate)
        made, folder = self._runs.of(scenario, bugs, console, **options), layout.create(store, scenario.name)
        for file in made.folder.path.iterdir():
            if file.is_file() and file != made.folder.report:
                shutil.copyfile(file, folder.path / file.name)
        code = {"kind": "file", "name": "lock.py", "sha256": str(self.commit)}
        folder.versions.write_text(json.dumps(document(folder.versions) | {"components": [code]}))
        self.outcomes.append(replace(made, scenario=scenario, folder=folder))
        if on_violation and self.outcomes[-1].status == "violation":
            on_violation(self.outcomes[-1])
        return self.outcomes[-1]
