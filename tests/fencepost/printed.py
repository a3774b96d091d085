"""The summaries of runs, tests and suites, as the commands print them."""

from fencepost.campaigns.locktest.pages import summary as test_summary
from fencepost.gates.suites import page
from fencepost.output import terminal
from fencepost.runs.analysis import summary as run_summary


def of_run(outcome, *, verbose=False):
    return "\n".join(terminal.lines(run_summary.of(outcome, verbose=verbose), verbose=verbose))


def of_test(test, *, verbose=False):
    return "\n".join(terminal.lines(test_summary.of(test), verbose=verbose))


def of_suite(suite, found=None):
    return "\n".join(terminal.lines(page.summary_of(suite, found)))


def unwrapped(text):
    return " ".join(text.split())
