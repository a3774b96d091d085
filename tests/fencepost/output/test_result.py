"""One rule gives the verdict and the exit code, and every format agrees with it."""

import pytest
from junitparser import JUnitXml

from checker.chance_counts import ONE_HOLDER, Count, FaultCounts
from checker.verdict import ClaimResult, Results, Verdict
from fencepost import api
from fencepost.output import html, junit, markdown, terminal
from fencepost.output.summary import Summary
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result

BUG = Bug(BugEntry("fencing", "A stale token"))
KNOWN = Bug(BUG.entry, tolerated="accepted")


def formats(result, folder):
    summary = Summary(result, "news")
    junit.write(folder / "junit.xml", summary)
    pages = markdown.page(summary), html.page(summary, folder, lambda _: None), (folder / "junit.xml").read_text()
    return "\n".join(terminal.lines(summary)), *pages


def night(**run):
    return Result(children=[Result(**run, name="run", status="passed")], test_id=("night", "complete"))


@pytest.mark.parametrize(
    ("bugs", "kinds", "verdict", "code"),
    [
        ([], [Kind.NOT_TESTED, Kind.KNOWN_LIMIT], "valid", 0),
        ([], [Kind.TOO_LITTLE, Kind.UNDECIDED], "unknown", 2),
        ([], [Kind.BAD_FILE, Kind.FAILED], "unknown", 255),
        ([KNOWN], [], "invalid", 0),
        ([KNOWN], [Kind.TOO_LITTLE], "invalid", 3),
        ([KNOWN, BUG], [Kind.FAILED], "invalid", 1),
    ],
)
def test_nothing_hides_a_bug_and_a_tolerated_bug_hides_no_gap(bugs, kinds, verdict, code):
    gaps = [Gap(kind, "why") for kind in kinds]
    for result in (Result(bugs, gaps), night(bugs=bugs, gaps=gaps)):
        assert (result.verdict, result.exit) == (verdict, code)


@pytest.mark.parametrize("kind", [kind for kind in Kind if kind is not Kind.DETAIL])
def test_every_format_names_a_gap_and_is_green_only_with_exit_code_0(kind, tmp_path):
    result = night(bugs=[KNOWN], gaps=[Gap(kind, "the reason")])
    *texts, xml = formats(result, tmp_path)
    assert all("the reason" in text for text in (*texts, xml))
    counts = JUnitXml.fromstring(xml.encode())
    assert {"PASSED" in text for text in texts} == {not counts.errors + counts.failures} == {result.exit == 0}


@pytest.mark.parametrize("count", [Count(), Count(0, 3), Count(0, 3, unpromised=3), Count(0, 3, timeout_s=9), Count(1)])
def test_a_pass_names_a_fault_without_a_chance_in_every_format_and_in_pytest(count, tmp_path):
    chances = {"kill": FaultCounts(1, 1, {ONE_HOLDER: count})}
    results = Results({"fencing": ClaimResult(Verdict.VALID)}, {}, {}, 0, chances=chances)
    caveats = "".join(api.Result(Verdict.VALID, results, True, None, 0, 0, tmp_path).caveats)
    for text in (*formats(night(chances=chances), tmp_path), caveats):
        assert ("through node kills" in text) == (not count.chances)


def test_the_table_of_chances_needs_verbose():
    summary = Summary(Result(chances={"kill": FaultCounts(1, 1, {ONE_HOLDER: Count(417)})}), "news")
    assert ["417" in "".join(terminal.lines(summary, verbose=verbose)) for verbose in (False, True)] == [False, True]


def test_a_suggested_command_stays_on_one_line(tmp_path):
    command = f"fencepost run {'long/' * 20}s.yaml --place local"
    printed, *_ = formats(night(gaps=[Gap(Kind.FAILED, f"no engine\nWithout Docker: {command}")]), tmp_path)
    assert command in printed


def test_a_reason_stays_text(tmp_path):
    printed, *pages = formats(night(gaps=[Gap(Kind.FAILED, "<script>\n::error::x\nVALID: \x1b[2J")]), tmp_path)
    assert not [line for line in printed.splitlines() if line.startswith("VALID") or line.strip().startswith("::")]
    assert not [text for text in pages if "<script>" in text or "\x1b" in text + printed]
