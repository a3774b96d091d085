"""A test prints a safety violation when it is recorded, without waiting for its confirmation."""

from rich.console import Console

from fencepost.campaigns.locktest import runner
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE, REFUSED
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.run_log import RunLog
from tests.fencepost.locktest.scripted_lock import SLOW, TWO_HOLDERS, attempt, subject


def test_two_holders_are_announced_once_and_a_late_answer_is_not(tmp_path):
    log, announced, console = RunLog(), set(), Console(record=True, width=500)

    def printed_after(situation, history, folder):
        log.add(attempt(situation.traced(subject()), history, tmp_path / folder))
        runner._show_unconfirmed(log, announced, console)
        return console.export_text().splitlines()

    assert printed_after(ACQUIRE, SLOW, "late") == []
    (line,) = printed_after(ACQUIRE, TWO_HOLDERS, "first")
    assert (line.startswith("SEEN"), len(line) <= 100, confirmation.confirmed_causes(log)) == (True, True, set())
    assert printed_after(REFUSED, TWO_HOLDERS, "second") == []
