"""Merge keys and limits, with libyaml and without it."""

import pytest
import yaml

from fencepost.gates.histories import field_map
from fencepost.scenario import ScenarioError, load, suite_file
from fencepost.scenario.syntax import yaml_parsing
from fencepost.scenario.syntax.yaml_parsing import VALUES_MAX, LimitError, compose

WHOLE = "time_limit: 60s\nworkload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms}\n"


@pytest.fixture(autouse=True, params=["libyaml", "python"])
def parser(request, monkeypatch):
    assert yaml.__with_libyaml__
    monkeypatch.setattr(yaml, "__with_libyaml__", request.param == "libyaml")
    compose.cache_clear()
    return request.param


@pytest.fixture
def file(tmp_path):
    def write(text):
        (tmp_path / "file.yaml").write_text(text)
        return tmp_path / "file.yaml"

    return write


def plain(node):
    if isinstance(node, yaml.MappingNode):
        assert len({key.value for key, _ in node.value}) == len(node.value)
        return {key.value: plain(value) for key, value in node.value}
    return [plain(one) for one in node.value] if isinstance(node, yaml.SequenceNode) else node.value


@pytest.mark.parametrize(
    "last",
    ["{<<: *a}", "{x: own, <<: *a}", "{<<: *a, x: own}", "{<<: [*a, *b]}", "{<<: [*b, *a]}", "{<<: *c}", "{'<<': *a}"],
)
def test_merge_keys_mean_what_they_mean_to_pyyaml(last):
    text = f"- &a {{x: a, y: a}}\n- &b {{y: b, z: b}}\n- &c {{<<: *b, w: c}}\n- {last}\n"
    assert plain(compose(text)) == yaml.safe_load(text)


def test_merge_keys_in_suites_scenarios_and_field_maps(file):
    suite = "scenarios:\n- &a {scenario: mutex-kills, place: sim, nodes: 3}\n- {<<: *a, scenario: mutex-partitions}\n"
    entry = suite_file.load(file(suite)).entries[1]
    assert (entry.file.stem, entry.place, entry.nodes) == ("mutex-partitions", "sim", 3)

    first = "nemesis:\n- &a {fault: pause, target: n1, at: 1s, for: 1s}\n"
    written_out = load(file(f"{WHOLE}{first}- {{fault: pause, target: n1, at: 5s, for: 1s}}\n"))
    assert load(file(f"{WHOLE}{first}- {{<<: *a, at: 5s}}\n")) == written_out

    assert field_map.load(file("<<: {key: lock, process: pid}\nevents: {granted: got}\n")).key == "lock"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("nemesis:\n- {<<: text}\n", 4),
        ("nemesis:\n- &a {<<: *a}\n", 4),
        ("nemesis: &a\n  x: {<<: *a}\n", 4),
        ("nemesis:\n- {<<: *nowhere}\n", 4),
        ("nemesis:\n- a: b: c\n", 4),
        ("name: \u00fc\u00fc\u00fc\n\nchecks: \x01\n", 5),
        ("nemesis:\n- &a {fault: pause, target: n1, at: 1s, for: 1s}\n- <<: *a\n  at: soon\n", 6),
    ],
)
def test_a_mistake_names_its_line(file, text, line):
    with pytest.raises(ScenarioError) as caught:
        load(file(WHOLE + text))
    assert [problem.line for problem in caught.value.problems] == [line]


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("[" + "a," * 101, id="wide"),
        pytest.param("- " * 101, id="deep"),
        pytest.param("- &a {a: 1, b: 2}\n" + "- {<<: *a}\n" * 30, id="merged"),
    ],
)
def test_limits_apply_before_the_rest_is_parsed(text, monkeypatch):
    monkeypatch.setattr(yaml_parsing, "VALUES_MAX", 100)
    with pytest.raises(LimitError):
        compose(text + "x\n" + " \n" * 1000 + '"never closed')


def test_a_tab_does_not_lift_the_limits(file, monkeypatch):
    monkeypatch.setattr(yaml_parsing, "VALUES_MAX", 100)
    monkeypatch.setattr(yaml, "parse", None)
    with pytest.raises(ScenarioError, match=f"more than {VALUES_MAX} values"):
        load(file("#\t\nchecks: [" + "a," * 101 + "]\n"))


def test_a_suite_is_limited_as_a_whole(file, monkeypatch):
    monkeypatch.setattr(suite_file, "RUNS_MAX", 25)
    with pytest.raises(ScenarioError) as caught:
        suite_file.load(file("scenarios: [&a {scenario: mutex-kills, seeds: 0..9}" + ", *a" * 50 + "]\n"))
    assert [problem.field for problem in caught.value.problems] == ["scenarios[2]"]


def test_a_file_is_parsed_once(file, parser, monkeypatch):
    name, texts = "CSafeLoader" if parser == "libyaml" else "SafeLoader", []
    loader = getattr(yaml, name)
    monkeypatch.setattr(yaml, name, lambda text: texts.append(text) or loader(text))
    assert not suite_file.is_suite(file(WHOLE))
    load(file(WHOLE))
    assert texts == [WHOLE]
