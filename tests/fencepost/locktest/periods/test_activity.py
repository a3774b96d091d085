"""What a search that passes shows of its calls and faults."""

import re
from collections import Counter

import msgspec
import pytest

from fencepost.campaigns.locktest.pages import html_report, summary
from fencepost.campaigns.locktest.periods.activity import SLICES_MAX, ActivityLog
from fencepost.output import markdown
from fencepost.results.lock_test import LockTestResult
from fencepost.results.search_figures import SearchFigures
from tests.fencepost import printed
from tests.fencepost.diagnosis.cluster_histories import call, fault, grant, history, leader

#: Two calls of 5 ms each second, but none while the leader is down.
PERIOD = history(
    leader(0, "n1"),
    *(grant(at / 2, 1, key=f"k{at}") for at in range(1, 41) if not 10 < at < 16),
    call(6, 2, "acquire", "info timeout"),
    fault("clock", "n2", 1, 10),
    fault("kill", "n1", 5.1, 7),
    leader(8, "n3"),
    fault("kill", "n2", 12, 14),
)


def activity(periods):
    log = ActivityLog()
    for _ in range(periods):
        log.add(PERIOD)
    return log.figures(Counter(kill=2 * periods, clock=periods))


def passed(recorded):
    search = SearchFigures(0, 1, 1, 35, 3, 1, 0, 0, {"kill": 2, "clock": 1}, {}, recorded)
    return LockTestResult("mine", "etcd", "valid", 0, 20, ".", {}, [], [], [], {}, [], search=search)


def test_an_outage_counts_for_the_fault_that_began_it():
    recorded = activity(1)
    assert recorded.answered[4:9] == [2, 1, 0, 0, 2]
    assert (sum(recorded.failed), recorded.median_ms[6]) == (1, None)
    assert recorded.median_ms[4] == pytest.approx(5, rel=0.1)
    assert passed(recorded).search.table[1:] == [["kill", "2", "1", "3.0 s"], ["clock", "1", "0", "-"]]


def test_an_outage_that_never_ends_is_counted():
    log = ActivityLog()
    log.add(history(grant(1, 1), fault("kill", "n1", 1.5, 3), call(41, 2, "acquire", "info timeout")))
    assert log.figures(Counter(kill=1)).faults["kill"].longest_outage_s == pytest.approx(40, abs=0.5)


def test_a_long_search_loses_no_call_and_stays_small():
    recorded = activity(400)
    assert SLICES_MAX / 2 <= len(recorded.answered) <= SLICES_MAX
    assert sum(recorded.answered) == pytest.approx(35 * 400, abs=2 * recorded.slice_s)
    assert len(msgspec.json.encode(recorded)) < 20_000


def test_every_format_has_the_faults_and_the_page_has_the_plots(tmp_path):
    result = passed(activity(3))
    page = html_report.render(result, tmp_path)
    assert all(
        "3.0 s" in text for text in (page, markdown.page(summary.of(result, drawn=True)), printed.of_test(result))
    )
    assert re.findall("<h2>(.*?)</h2>", page) == ["Calls and faults over time", "Faults"]  # no card is empty
    assert len(re.findall(r'<path d="M[^"]*L', page)) == 4


def test_a_search_of_an_earlier_release_has_no_plots(tmp_path):
    assert "<svg" not in html_report.render(passed(None), tmp_path)
