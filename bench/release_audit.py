"""Counts the mutants of lockd that fail the shipped release suite, in simulation and with an audit's seeds."""

from __future__ import annotations

import logging
from dataclasses import replace

from cluster import mutants
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.scenario import Scenario, keepers, shipped, suite_file


def simulated(scenario: Scenario) -> Scenario:
    """Return the scenario at `sim`, with the keepers that it has on real nodes."""
    return replace(scenario, place="sim", workload=replace(scenario.workload, keepers=keepers.count(scenario)))


def outcome(scenarios: list[Scenario], mutant: str | None) -> tuple[str, str]:
    """Return how the suite ends, and where. It stops at the first violation."""
    ending = "passed", ""
    for scenario in scenarios:
        run = simulate(replace(scenario, mutant=mutant))
        if run.violated:
            return "violation", f"{scenario.name}: {', '.join(run.violated)}"
        if run.results is None or not scenario.expect.met_by(run.results):
            ending = "no verdict", scenario.name
    return ending


def main() -> None:
    logging.disable(logging.CRITICAL)
    scenarios = [simulated(entry.load()) for entry in suite_file.load(shipped.suites()["release"]).entries]
    for mutant in (None, *mutants.names()):
        ending, where = outcome(scenarios, mutant)
        print(f"{mutant or 'lockd':<32}{ending:<12}{where}", flush=True)


if __name__ == "__main__":
    main()
