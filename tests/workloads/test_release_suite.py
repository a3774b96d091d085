"""The mutants of lockd that the suite `release` must keep failing. `bench.release_audit` also tries the others."""

from dataclasses import replace

import pytest

from bench.release_audit import simulated
from cluster.mutants import MUTANTS
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.scenario import load, shipped, suite_file

FAILS = {
    "fair-queue": [
        "last-waiter-first",
        "queue-sorted-as-text",
        "lease-from-queueing",
        "client-counts-its-wait",
        "every-node-grants",
        "token-from-wall-clock",
    ],
    "slow-clean-up": [
        "ghost-clean-up-any-holder",
        "believed-unconfirmed",
        "client-asks-its-node",
        "client-repeats-releases",
        "expire-ignores-token",
        "release-ignores-token",
        "client-remembers-refusals",
    ],
    "abandoned-calls": ["no-ghost-clean-up", "client-drops-token", "client-acknowledges-late"],
    "cold-reads": ["no-noop", "reads-before-term-start"],
    "left-behind-twice": ["no-consistency-check", "keeps-conflicts", "grant-before-commit"],
    "snapshot-restarts": [
        "applies-twice",
        "counter-from-held-locks",
        "counter-not-in-snapshot",
        "merges-snapshots",
        "timers-not-armed",
        "term-not-persisted",
    ],
    "lease-rules": [
        "keys-cut-short",
        "keys-without-case",
        "lease-in-16-bits",
        "client-whole-seconds",
        "short-lease-behind-long",
        "countdown-ended-by-key",
        "client-mixes-tokens",
        "client-answers-by-key",
        "follower-removes",
    ],
    "impatient-clients": [
        "release-on-applied-state",
        "client-silence-is-refusal",
        "forwarded-twice",
        "grant-after-timeout",
        "two-grants-in-flight",
    ],
    "stale-answers": ["held-from-memory", "never-steps-down", "commit-with-minority", "reads-without-quorum"],
    "deaf-leader": ["deaf-leader-stays"],
    "two-halves": ["counts-votes-twice"],
    "deposed-leaders": ["lease-restarted-by-leader"],
    "lost-grants": ["orphans-of-dead-leaders"],
    "wall-clock-step": ["lease-on-wall-clock"],
    "waiter-queues": ["dead-waiter-blocks"],
    "power-failures": ["answers-before-fsync"],
    "many-locks": ["snapshot-first-page"],
}
PAIRS = [(name, mutant) for name, mutants in FAILS.items() for mutant in mutants]


def test_the_suite_has_the_scenarios_that_fail_most_mutants():
    assert set(FAILS) <= {entry.file.stem for entry in suite_file.load(shipped.suites()["release"]).entries}
    assert len({mutant for _, mutant in PAIRS} & set(MUTANTS)) >= 50


@pytest.mark.slow
@pytest.mark.parametrize(("name", "mutant"), PAIRS)
def test_a_scenario_fails_its_mutant(name, mutant):
    assert simulate(replace(simulated(load(shipped.scenarios()[name])), mutant=mutant)).violated
