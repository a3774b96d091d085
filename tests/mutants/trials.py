"""A pytest plugin that runs a plan's mutants in place of the usual session."""

import functools
import inspect
import os
import pickle
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest

from tests.mutants import forked_tests
from tests.mutants.conditions import Condition, digest
from tests.mutants.plan import Plan
from tests.mutants.reach_map import Catch, Reach, ReachMap
from tests.release.parts import offline_tests_of_ci
from tests.release.selection import collected

#: The cost of any test, which also hides the noise of the CPU clock.
OVERHEAD_S = 0.01


@functools.cache
def _source_digest(function: Callable[..., object]) -> str:
    return digest(inspect.getsource(function))


class Trials:
    def __init__(self, plan: Plan, items: Iterable[pytest.Item]) -> None:
        self.plan = plan
        self.items = {item.nodeid: item for item in items}
        self.digests = {test: _source_digest(item.function) for test, item in self.items.items()}
        self.map = ReachMap.read(plan.map_file)
        self.build = digest(str(sorted(map(sorted, plan.probed.values()))))
        self.map.builds[self.build] = plan.probed
        #: The tests that ran without a mutant in this session.
        self.fresh: set[str] = set()

    def map_new_tests(self) -> None:
        known = {test: reach.test_digest for test, reach in self.map.tests.items() if reach.passed}
        new = [test for test in self.items if known.get(test) != self.digests[test]]
        print(f"mapping {len(new)} new or changed tests of {len(self.items)}")
        self._refresh(new)
        self.map.write(self.plan.map_file)

    def is_caught(self, mutant: Condition) -> bool:
        if last := self.map.catches.get(mutant.id):
            is_unchanged = last == Catch(last.test, self.digests.get(last.test), mutant.function_digest)
            if is_unchanged and self.plan.reuses_catches:
                return True
            if last.test in self.items and self._try(mutant, [last.test]):
                return True
        tried = self._ranked(self.reaching(mutant), mutant)
        if self._try(mutant, tried):
            return True
        # Entries from before an edit are renewed only now, since most mutants are caught without that.
        outdated = [test for test in self.items if self.map.may_reach(test, mutant.file, self.build)]
        outdated = self._ranked(outdated, mutant)
        batch_size = 50
        while outdated:
            batch, outdated, batch_size = set(outdated[:batch_size]), outdated[batch_size:], batch_size * 2
            self._refresh(batch)
            if self._try(mutant, self._ranked(batch.intersection(self.reaching(mutant)) - set(tried), mutant)):
                return True
        return False

    def reaching(self, mutant: Condition) -> list[str]:
        return [test for test in self.items if mutant.id in self.map.tests[test].conditions]

    def _ranked(self, tests: Iterable[str], mutant: Condition) -> list[str]:
        """Return as many tests as the budget allows, with the most likely catch per CPU second first."""
        neighbours = self.plan.probed[mutant.file] & self.map.catches.keys()
        catches = Counter(self.map.catches[condition].test.partition("::")[0] for condition in neighbours)
        cost_s = {test: self.map.tests[test].cpu_s + OVERHEAD_S for test in sorted(tests)}
        turns, rank = Counter[str](), {}
        for test in sorted(cost_s, key=cost_s.get):
            function = test.partition("[")[0]
            turns[function] += 1
            rank[test] = cost_s[test] * turns[function] / (1 + catches[test.partition("::")[0]])
        chosen, spent_s = [], 0.0
        for test in sorted(rank, key=rank.get):
            if spent_s + cost_s[test] <= self.plan.budget_s:
                spent_s += cost_s[test]
                chosen.append(test)
        return chosen

    def _try(self, mutant: Condition, tests: list[str]) -> bool:
        """Return whether one of the tests fails with the mutant, and passes without it."""
        while tests:
            *passed, last = forked_tests.run([self.items[test] for test in tests], mutant.id)
            if last.outcome == "failed":
                self._refresh([last.test])
                if mutant.id in self.map.tests[last.test].conditions:
                    self.map.catches[mutant.id] = Catch(last.test, self.digests[last.test], mutant.function_digest)
                    return True
            tests = tests[len(passed) + 1 :]
        return False

    def _refresh(self, tests: Iterable[str]) -> None:
        due = set(tests) - self.fresh
        self.fresh |= due
        for ran in forked_tests.run([item for test, item in self.items.items() if test in due]):
            passed = ran.outcome == "passed"
            conditions = ran.conditions if passed else frozenset()
            self.map.tests[ran.test] = Reach(self.digests[ran.test], self.build, passed, ran.cpu_s, conditions)
            if ran.outcome == "failed":
                print(f"left out, because it fails without a mutant: {ran.test}")


def pytest_runtestloop(session: pytest.Session) -> bool | None:
    if session.testsfailed:
        return None  # pytest reports what it could not collect
    plan: Plan = pickle.loads(Path(os.environ["MUTANTS_FOLDER"], "plan.pickle").read_bytes())
    usable = offline_tests_of_ci([collected(item) for item in session.items])
    trials = Trials(plan, [item for item in session.items if item.nodeid in usable])
    caught = Counter[str]()
    try:
        trials.map_new_tests()
        for group, mutants in plan.mutants.items():
            for mutant in mutants:
                if trials.is_caught(mutant):
                    caught[group] += 1
                else:
                    print(f"survived: {mutant}; tests in which that changes it: {len(trials.reaching(mutant))}")
            print(f"{group}: caught {caught[group]} of {len(mutants)}")
    finally:
        trials.map.write(plan.map_file)
    total = sum(map(len, plan.mutants.values()))
    print(f"caught {caught.total()} of {total}")
    session.testsfailed = total - caught.total()
    return True
