"""Files as people type them, and as Windows and programs for writing save them: each means what the plain one means."""

from __future__ import annotations

import codecs
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from fencepost import scenario
from fencepost.scenario import Scenario, ScenarioError, hosts_file, suite_file
from tests.fencepost.typed import fencepost
from tests.fencepost.violations import two_holders

PLAIN = """\
name: mine
place: sim
nodes: 3
seed: 7
time_limit: 90s
workload: {kind: mutex, clients: 4, keys: 2, rate: 100/s, lease: 2s, hold: 50ms..500ms, overrun: 5%}
nemesis:
  - {fault: kill, target: [n1], every: 10s, for: 3s}
  - {fault: disk-slow, target: leader, at: 20s, for: 2s, slow: 20ms}
checks: [linearizable, mutual-exclusion]
"""


def read(folder: Path, content: bytes) -> Scenario:
    file = folder / "s.yaml"
    file.write_bytes(content)
    return replace(scenario.read(file), path=None)


@pytest.mark.parametrize(
    ("plain", "written"),
    [
        ("place: sim", "Place: SIM"),
        ("nodes: 3", 'nodes: "3"'),
        ("nodes: 3", "nodes: 3.0"),
        ("time_limit: 90s", "time-limit: 1m 30s"),
        ("time_limit: 90s", "Time limit: \u201c90 sec\u201d"),
        ("time_limit: 90s", "time_limit:\u00a090\u00a0s"),
        ("kind: mutex", "kind: Mutex"),
        ("overrun: 5%", "overrun: '0.05'"),
        ("fault: kill, target: [n1]", "fault: KILL, target: n1"),
        ("target: [n1]", "target: [N1]"),
        ("disk-slow", "disk_slow"),
        ("nemesis:\n  -", "nemesis:\n\t-"),
        ("seed: 7\n", "seed:\t7\t# lucky\n\t\n"),
        (" [linearizable, mutual-exclusion]", "\n  - linearizable\t\n\t- mutual-exclusion"),
        ("checks: [linearizable, mutual-exclusion]", "checks: linearizable, mutual exclusion"),
        ("seed: 7\n", "seed: 7\ncoverage:\nrecovery:\n"),
    ],
)
def test_a_scenario_means_what_it_says(tmp_path: Path, plain: str, written: str) -> None:
    assert plain in PLAIN
    assert read(tmp_path, PLAIN.replace(plain, written).encode()) == read(tmp_path, PLAIN.encode())


@pytest.mark.parametrize(
    "content",
    [
        PLAIN.encode("utf-16"),
        codecs.BOM_UTF16_BE + PLAIN.encode("utf-16-be"),
        PLAIN.encode("utf-16-le"),
        PLAIN.encode("utf-8-sig"),
        PLAIN.replace("\n", "\r\n").encode() + b"\x1a",
        f"```yaml\n{PLAIN}```\n".encode(),
        PLAIN.replace("  - {fault: kill, target: [n1]", "\t- fault: kill\n\t\ttarget: [n1]")
        .replace(", every: 10s, for: 3s}", "\n\t  every: 10s\n\t  for: 3s")
        .replace("\n  -", "\n\t-")
        .encode(),
    ],
    ids=["utf-16", "utf-16-be", "utf-16 without a mark", "utf-8 with a mark", "dos", "from a chat", "tabs"],
)
def test_how_a_file_was_saved_changes_nothing(tmp_path: Path, content: bytes) -> None:
    assert read(tmp_path, content) == read(tmp_path, PLAIN.encode())


@pytest.mark.parametrize(
    ("plain", "written", "says"),
    [
        ("90s", "1:30", "5: time_limit: found '1:30'; .*hours or minutes"),
        ("90s", "1M", "minutes or months"),
        ("90s", "90", "found '90'; expected a number with a unit"),
        ("seed: 7", "seed: 1,000", "without digit separators"),
        ("seed: 7", "seed: 1.000", "without digit separators"),
        ("name: mine", "name: \xc1\xa4\xba\xb8", "save it as UTF-8"),
        ("seed: 7", "a:\n  b:\n\tc: 1", "6: found a syntax error: .* indented with spaces"),
    ],
)
def test_what_has_two_meanings_is_refused_with_the_cause(tmp_path: Path, plain: str, written: str, says: str) -> None:
    with pytest.raises(ScenarioError, match=says):
        read(tmp_path, PLAIN.replace(plain, written).encode("cp1252"))


def test_suites_and_hosts_are_read_alike(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "own.yaml").write_text(PLAIN)
    entry = "{scenario: mine\\own.yaml, seeds: 0-2, Place: SIM, time limit: 1 min}"
    text = f"Suite: night\nscenarios:\n  - {entry}\n"
    (tmp_path / "suite.yaml").write_text(text, encoding="utf-16")
    entries = suite_file.load(tmp_path / "suite.yaml").entries
    assert [(one.file, one.place, one.seed, one.time_limit_ns) for one in entries] == [
        (tmp_path / "mine" / "own.yaml", "sim", seed, 60_000_000_000) for seed in range(3)
    ]
    (tmp_path / "hosts.yaml").write_text('Port: "2222"\nsudo: "No"\nhosts: 10.0.0.1, 10.0.0.2\n', encoding="utf-16")
    hosts = hosts_file.load(tmp_path / "hosts.yaml")
    assert [(host.address, host.port, host.sudo) for host in hosts] == [
        ("10.0.0.1", 2222, False),
        ("10.0.0.2", 2222, False),
    ]


IN_CODE_PAGES = [
    ("cp1252", "Größe der Prüfung"),
    ("cp1251", "Ночная проверка"),
    ("cp932", "ロック表"),
    ("gbk", "夜间锁测试"),
    ("cp949", "야간 잠금 시험"),
]


@pytest.mark.parametrize(("page", "words"), IN_CODE_PAGES)
def test_a_code_page_is_told_by_its_words(tmp_path: Path, page: str, words: str) -> None:
    with pytest.warns(UnicodeWarning, match=f"if '{words.split()[0]}' looks wrong"):
        assert read(tmp_path, PLAIN.replace("mine", words).encode(page)).name == words
    (tmp_path / "h.jsonl").write_bytes(history(words).encode(page))
    with pytest.warns(UnicodeWarning):
        assert f"acquired {words} while" in fencepost("explain", tmp_path / "h.jsonl").stdout


@pytest.mark.filterwarnings("error")
def test_comments_may_be_in_any_code_page(tmp_path: Path) -> None:
    assert read(tmp_path, f"# żółć\n{PLAIN}".encode("cp852")) == read(tmp_path, PLAIN.encode())


def history(key: str) -> str:
    return msgspec.json.Encoder().encode_lines(two_holders(key).events()).decode()


@pytest.mark.parametrize("command", ["check", "explain"])
@pytest.mark.parametrize(
    ("content", "code"),
    [
        pytest.param(history("tür").encode("utf-16"), 1, id="utf-16"),
        pytest.param(history("tür").replace("\n", "\r").encode(), 1, id="mac"),
        pytest.param(history("tür").replace("\n", "\r\n").encode() + b"\x1a", 1, id="dos"),
        # As two keys, it would be valid.
        pytest.param(history("tür").encode().replace("ü".encode(), b"\xfc", 2), 254, id="two encodings"),
    ],
)
def test_how_a_history_was_saved_hides_no_violation(tmp_path: Path, command: str, content: bytes, code: int) -> None:
    (tmp_path / "h.jsonl").write_bytes(content)
    assert fencepost(command, tmp_path / "h.jsonl").returncode == code


def test_a_name_is_the_same_with_its_accents_apart(tmp_path: Path) -> None:
    assert read(tmp_path, PLAIN.replace("mine", "Pru\u0308fung").encode()).name == "Prüfung"
