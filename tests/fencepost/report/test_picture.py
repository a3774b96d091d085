"""A bug's picture marks only what its run shows, and its drawing keeps the marks apart."""

import itertools
import re
import xml.etree.ElementTree as ET
from dataclasses import replace

import msgspec
import pytest

import checker
from checker import Options
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.output.report import picture_svg
from fencepost.results.entries import descriptions, explanation, picture, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.entries.picture import Kind
from fencepost.runs.analysis.stored_run import StoredRun
from tests.fencepost.diagnosis import checked_entries, fact_check, recorded_clusters
from tests.fencepost.diagnosis.raw_recordings import NAMES, raw_run
from tests.fencepost.locktest.replay import replayed
from tests.fencepost.pages import HOSTILE
from tests.fencepost.synthetic import MS, Script
from tests.fencepost.violations import two_holders
from tests.sampling import first_quick


def of_script(script, claim="mutual-exclusion"):
    events = script.events()
    view = HistoryView.of(events, Options())
    (_, finding), *_ = explanation.in_reading_order(checker.check(events, [claim]))
    return picture.of(run_entries.entry_of(Recorded(finding, view)), view)


def of_recording(name, folder):
    recording = recorded_clusters.load(name)
    entry = recording.entry(folder)
    return entry, picture.of(entry, HistoryView.of(recording.events, Options(promises=recording.promises)))


def spans(shown, kind):
    return [(mark.lane, mark.start // MS, mark.end // MS) for mark in shown.marks if mark.kind is kind]


def elements(svg, name):
    return [one for one in ET.fromstring(svg).iter() if name in one.get("class", "").split()]


@pytest.mark.parametrize("name", NAMES)
def test_the_picture_of_a_real_cluster_is_true_and_legible(name, tmp_path):
    entry, shown = of_recording(name, tmp_path)
    fact_check.check_picture(msgspec.to_builtins(shown), msgspec.to_builtins(entry), raw_run(name))
    svg = picture_svg.svg(shown)
    numbers = elements(svg, "number")
    assert sorted(int(one.text) for one in numbers) == list(range(1, len(entry.steps) + 1))
    centres = [(float(one.get("x")), float(one.get("y"))) for one in numbers]
    assert all(abs(a[0] - b[0]) >= 17 or a[1] != b[1] for a, b in itertools.combinations(centres, 2))
    assert all(0 < x < picture_svg.WIDTH for x, _ in centres)
    assert bool(entry.wrong) == any("✗" in "".join(one.itertext()) for one in elements(svg, "wrong"))


@pytest.mark.parametrize("name", ["ra-lost-renewal", "quorum-b1"])
def test_the_check_notices_a_mark_that_is_moved_missing_or_wrongly_red(name, tmp_path):
    (entry, shown), run = of_recording(name, tmp_path), raw_run(name)
    entry, lanes = msgspec.to_builtins(entry), [lane.name for lane in shown.lanes]
    for place, mark in enumerate(shown.marks):
        changes = [[replace(mark, wrong=not mark.wrong)], *([[]] if mark.step else [])]
        if mark.kind is not Kind.EVENT:
            changes.append([replace(mark, start=mark.start - 10**9)])
        if mark.kind in (Kind.CALL, Kind.HOLD, Kind.LEADER):
            alike = (lane for lane in lanes if lane != mark.lane and lane.startswith(mark.lane[:2]))
            changes += ([replace(mark, lane=lane)] for lane in alike)
        for change in changes:
            marks = (*shown.marks[:place], *change, *shown.marks[place + 1 :])
            with pytest.raises(AssertionError):
                fact_check.check_picture(msgspec.to_builtins(replace(shown, marks=marks)), entry, run)


@pytest.mark.parametrize("name", first_quick(["GetThenDelete", "FailsOpen", "consul-stale-fallback"], 1))
def test_the_pictures_of_a_test_are_true_to_its_requests(name, tmp_path):
    result = replayed(name, tmp_path)
    assert result.parts
    for failure in result.parts:
        stored, entry = StoredRun(RunFolder(tmp_path / failure.folder)), bug_entries.entry_of(failure, tmp_path)
        view = HistoryView.of(checker.read(stored.folder.history).events, stored.diagnosis_options)
        shown = picture.of(entry, view, stored.wire)
        run = checked_entries.raw_run(
            stored.folder, checked_entries._cited(bug_entries.violation_of(failure, stored.folder))
        )
        fact_check.check_picture(msgspec.to_builtins(shown), msgspec.to_builtins(entry), run)


def test_both_holds_the_fault_and_both_leaders_have_their_lanes_and_only_the_answer_is_red():
    shown = of_script(two_holders())
    assert [lane.name for lane in shown.lanes] == ["n1", "n2", "client-3", "client-8"]
    assert spans(shown, Kind.HOLD) == [("client-3", 8_974, 9_962), ("client-8", 9_126, 10_110)]
    assert spans(shown, Kind.LEADER) == [("n1", 100, 9_090), ("n2", 9_090, 12_000)]
    assert spans(shown, Kind.FAULT) == [("n1", 9_001, 12_000)]
    assert [(mark.kind, mark.lane, mark.end // MS) for mark in shown.marks if mark.wrong] == [
        (Kind.CALL, "client-8", 9_126)
    ]


@pytest.mark.parametrize(("delay_ms", "lanes"), [(12, {"n1"}), (900, {"n1", "n2"})])
def test_a_slight_delay_does_not_shade_the_lanes_beside_another_fault(delay_ms, lanes):
    script = two_holders()
    fault = {"fault": "f0", "targets": ["n1", "n2"], "detail": {"delay": [6, delay_ms]}}
    script.nemesis(200, "delay", action="inject", **fault)
    script.nemesis(210, "delay", action="injected", **fault)
    assert {lane for lane, *_ in spans(of_script(script), Kind.FAULT)} == lanes


def test_no_call_is_red_for_what_only_the_nodes_show():
    view = HistoryView.of(two_holders().events(), Options())
    finding = checker.Finding("agreement", checker.Verdict.INVALID, "", data={"read_s": 9.111})
    assert descriptions.wrong_in(finding, Recorded(finding, view).cluster) == ()


def test_a_lock_without_tokens_is_drawn_without_any():
    script = Script()
    for client, at_ms in ((0, 10), (1, 50)):
        script.call(at_ms, 5, client, "acquire", {"lease_ms": 1000}, "ok", {"grant": 7 + client}, key="a")
    assert not re.search("token|#[78]", "".join(mark.text for mark in of_script(script).marks))


@pytest.mark.parametrize(("kind", "later"), [("kill", []), ("pause", [("n1", 300, 505)])])
def test_a_node_does_not_lead_while_it_is_down(kind, later):
    script = Script()
    script.nemesis(1, "leader", node="n1", term=1)
    for at_ms, action in ((100, "inject"), (101, "injected"), (300, "heal"), (301, "healed")):
        script.nemesis(at_ms, kind, action=action, fault="f1", targets=["n1"], evidence="seen")
    for client, at_ms in ((1, 10), (2, 500)):
        script.at(at_ms, client, "invoke", "acquire", {"lease_ms": 1000}, key="a", node=f"n{client}")
        script.at(at_ms + 5, client, "ok", "acquire", {"token": client}, key="a", node=f"n{client}")
    assert spans(of_script(script), Kind.LEADER) == [("n1", 1, 100), *later]


def test_many_clients_share_a_lane_but_not_those_of_the_violation():
    script = two_holders()
    for client in range(10, 40):
        script.call(9_000 + client, 0.5, client, "acquire", {"lease_ms": 1000}, "fail", key="k1", error="held")
    lanes = [lane.name for lane in of_script(script).lanes if not lane.is_node]
    assert len(lanes) == picture.CLIENTS_MAX + 1
    assert {"client-3", "client-8", picture.OTHER_CLIENTS} <= set(lanes)


def test_events_a_millisecond_apart_stay_apart_beside_a_wait_of_an_hour():
    script = Script()
    for client, at_ms in ((0, 10), (1, 3_600_000)):
        script.call(at_ms, 1, client, "acquire", {"lease_ms": 7_200_000}, "ok", {"token": client + 1}, key="a")
    axis = msgspec.json.decode(ET.fromstring(picture_svg.svg(of_script(script))).get("data-axis"))
    assert [time for time, _ in axis[1:-1]] == [10, 11, 3_600_000, 3_600_001]
    assert all(right - left > 30 for (_, left), (_, right) in itertools.pairwise(axis))


def test_a_name_stays_text_in_a_valid_file():
    shown = of_script(two_holders())
    texts = (HOSTILE, "\x00\x1b\u202e\ufffe")
    lanes = tuple(replace(lane, title="".join(texts)) for lane in shown.lanes)
    marks = tuple(replace(mark, text=" ".join(texts)) for mark in shown.marks)
    drawing = ET.fromstring(picture_svg.svg(replace(shown, lanes=lanes, marks=marks)))
    assert {one.tag.partition("}")[2] for one in drawing.iter()} <= {
        "svg",
        "style",
        "g",
        "rect",
        "path",
        "circle",
        "text",
        "title",
    }
    assert HOSTILE in "".join(drawing.itertext())
    assert "\u202e" not in "".join(drawing.itertext())
