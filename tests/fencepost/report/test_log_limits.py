"""A loud node fills neither the disk nor the report's time, and the lines that matter survive."""

import random
import socket
import string
from types import SimpleNamespace

import pytest

import checker
from cluster.places.docker import log_follower
from cluster.places.processes import log_limits
from cluster.places.processes.node_log import NodeLog
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import log_lines, node_logs, timed_log
from tests.fencepost.report.logged_runs import logged
from tests.fencepost.report.renewing import S, two_holders

LIMIT = 20_000
RARE = b"WARN: stepping down, term 7\n"


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    monkeypatch.setattr(log_limits, "FILE_BYTES_MAX", LIMIT)
    monkeypatch.setattr(log_limits, "EDGE_BYTES", LIMIT // 20)


@pytest.mark.parametrize("alphabet", [string.digits, string.ascii_letters])
def test_a_flood_is_stored_at_the_stated_rate_with_its_rare_lines_and_a_count_of_the_others(monkeypatch, alphabet):
    for name in ("BYTES_PER_S", "BURST_BYTES", "RESERVE_BYTES"):
        monkeypatch.setattr(log_limits, name, 1000)
    draws, now_s, stored = random.Random(0), 0.0, b""
    throttle = log_limits.Throttle(lambda: now_s)
    for tick in range(100):
        now_s = tick / 10
        flood = "".join(f"appended key={''.join(draws.choices(alphabet, k=12))}\n" for _ in range(100))
        stored += throttle.admit(flood.encode() + RARE * (tick % 20 == 7))
    lines = (stored + throttle.notice()).decode().splitlines()
    dropped = [int(line.split()[1].replace(",", "")) for line in lines if line.startswith(log_limits.NOTICE)]
    assert 10_000 < len(stored) < 14_000
    assert stored.count(RARE) == 5
    assert len(lines) - len(dropped) + sum(dropped) == 100 * 100 + 5


@pytest.mark.parametrize("masked", [True, False])
async def test_a_reader_gets_each_line_once_while_the_file_is_cut(tmp_path, masked):
    log, offset, read = NodeLog(tmp_path / "node.log", masked=masked), 0, b""
    output = b"".join(b"line %d\n" % number for number in range(9000))
    with log.open() as pipe:
        for start in range(0, len(output), 3001):
            pipe.write(output[start : start + 3001])
            pipe.flush()
            log.drain()
            piece, offset = log.read(offset)
            read += piece
            assert log.path.stat().st_size <= LIMIT
    assert log.tail().endswith("line 8999")
    assert read == output
    assert log.path.read_bytes().startswith(b"line 0\n")
    [notice] = set(log.path.read_text().splitlines()) - set(output.decode().splitlines())
    assert notice.startswith(log_limits.NOTICE)
    log.begin()
    log.append(b"restarted\n")
    assert log.tail().splitlines()[1:] == ["  restarted"]


def followed(sent: bytes, path, *, terminal: bool) -> bytes:
    """Return the log of a container for which the engine sends these bytes."""
    ours, engine = socket.socketpair()
    with engine:
        engine.sendall(sent)
    api = SimpleNamespace(inspect_container=lambda _: {"Config": {"Tty": terminal}})
    container = SimpleNamespace(id="c", client=SimpleNamespace(api=api), attach_socket=lambda: ours)
    with ours:
        log_follower.LogFollower(container, NodeLog(path)).drain()
    return path.read_bytes()


@pytest.mark.parametrize("read_bytes", [1, 11, 4096])
def test_a_containers_flood_does_not_tear_the_lines_of_its_other_stream(tmp_path, monkeypatch, read_bytes):
    monkeypatch.setattr(log_follower, "READ_BYTES", read_bytes)
    frames = [(1, b"ap"), (1, b"pen"), (2, RARE), (2, b""), (1, b"ded\n"), (2, b"unfinished")]
    sent = b"".join(bytes([stream, 0, 0, 0]) + len(content).to_bytes(4) + content for stream, content in frames)
    assert followed(sent, tmp_path / "node.log", terminal=False) == RARE + b"appended\nunfinished"


def test_the_output_of_a_container_with_a_terminal_has_no_frames(tmp_path):
    assert followed(RARE, tmp_path / "node.log", terminal=True) == RARE


@pytest.mark.parametrize("judged", [True, False])
def test_a_finished_run_keeps_the_edges_of_a_long_log_and_the_lines_around_its_violation(tmp_path, judged):
    run, history = RunFolder(tmp_path), checker.History.of(two_holders((40, 42)).events)
    logged(run, "a", [(tick / 50, f"line {tick}") for tick in range(5000)])
    timed_log.limit(run, history, checker.check(history.events) if judged else None)
    text = run.timed_log("a").read_text()
    assert len(text) <= LIMIT
    assert [f"line {tick}\n" in text for tick in (0, 1000, 3500, 4999)] == [True, False, False, True]
    assert all(f"line {tick}\n" in text for tick in range(38 * 50, 44 * 50)) == judged


def test_a_report_parses_a_bounded_part_of_a_long_log_and_finds_its_rare_line(tmp_path, monkeypatch):
    monkeypatch.setattr(node_logs, "PARSED_LINES_MAX", 50)
    monkeypatch.setattr(log_limits, "FILE_BYTES_MAX", 10 * LIMIT)
    parsed = []
    monkeypatch.setattr(log_lines, "readable", lambda line: parsed.append(line) or line)
    flood = [(tick / 1000, f"appended {bin(tick).translate({48: 'x', 49: 'y'})}") for tick in range(20_000)]
    logged(run := RunFolder(tmp_path), "a", sorted([*flood, (8.5, "lost my quorum")]))
    assert [line.quoted for line in node_logs.new_lines(run, 8 * S, 10 * S)] == ["8.500 s  a  lost my quorum"]
    assert len(parsed) < 300
