"""A failed release by another thread does not end a hold, so rivals are still rightly refused."""

import pytest

import checker
from tests.checker import script


@pytest.mark.parametrize(("thread", "is_stuck"), [(0, True), (1, False)])
def test_only_the_holders_own_release_ends_its_hold(thread, is_stuck):
    refusals = "".join(f"@ {second}\n2 acquire a\n2 fail held\n" for second in range(1, 60))
    events = script.events(f"1 acquire a\n1 ok 1\n1 release a 1 thread={thread}\n1 fail not-held\n{refusals}")
    options = checker.Options(promises=checker.Promises(lease="session"))
    assert bool(checker.check(checker.History.of(events), ["available"], options).violated) == is_stuck
