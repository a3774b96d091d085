"""Programs as clients: the line protocol, builds, wrapped commands, and faults on whole process trees."""

import asyncio
import sys
import time
from pathlib import Path

import psutil
import pytest

from cluster.errors import PlaceError
from cluster.libraries import program_adapter
from cluster.libraries.clients import LibraryClients
from cluster.libraries.message_formats import LineProtocol, ProtocolError
from cluster.places.base import ClockSetting
from cluster.places.processes import log_limits, vdso_clock
from cluster.registry import UnknownNameError
from cluster.venvs import InstallError
from fencepost.scenario import program_adapter_file
from tests.cluster.libraries.connected import SERVERS, connect, ended
from tests.needed import needs
from tests.patience import eventually
from tests.sampling import first_quick

#: Executes each key as a shell command.
EVAL = 'command: echo @fencepost ready; while read -r call id lease wait key; do eval "$key"; done\n'


@pytest.fixture
def read(tmp_path, tmp_path_factory, monkeypatch):
    monkeypatch.setenv("FENCEPOST_CACHE", str(tmp_path_factory.mktemp("cache")))

    def read(text, encoding="utf-8"):
        (tmp_path / "lock.yaml").write_text(text, encoding)
        return program_adapter_file.find("lock.yaml", [tmp_path])

    return read


@pytest.fixture
async def start(read, tmp_path):
    started = []

    async def start(text):
        started.append(clients := LibraryClients(read(text), Path(sys.executable), tmp_path))
        await clients.start(SERVERS)
        return clients.process("client-0"), await connect(clients)

    yield start
    for clients in started:
        await clients.close()


@pytest.mark.parametrize("size", [1, 2, 7, 100])
def test_answers_are_found_in_any_output_however_it_is_split(size):
    protocol, log = LineProtocol({"acquire_shared", "token", "lost"}), []

    def decode(data):
        return [one for at in range(0, len(data), size) for one in protocol.decode(data[at : at + size], log.append)]

    assert decode(b"\xff@fence\n50%@fencepost ready\r\n") == [{"id": 0, "ok": {}}]
    call = {"id": 1, "call": "acquire_shared", "lock": 7, "lease_s": 1.5, "wait_s": 0, "key": "a é"}
    assert protocol.encode(call) == "acquire_shared 7 1500 0 a é\n".encode()
    assert decode(b"@fencepost lost 7\n@@fencepost yes 42\n") == [{"lost": 7}, {"id": 1, "ok": {"token": 42}}]
    assert protocol.encode({"id": 2, "call": "held", "lock": 7}) == {"ok": {"held": False}}
    assert protocol.encode({"id": 3, "call": "renew", "lock": 7}) == {"fail": "unable"}
    assert b"".join(log) == b"\xff@fence\n50%@"
    with pytest.raises(ProtocolError, match="no call was open"):
        decode(b"@fencepost yes\n")


@pytest.mark.live
@pytest.mark.parametrize(
    ("command", "message"),
    first_quick(
        [
            ("echo @fencepost ok", "answered acquire with 'ok'; expected yes"),
            ("echo @fencepost yes abc", "are integers"),
            ("printf '@fencepost yes'", "end it with a newline"),
            ("printf '@fencepost '; cat /dev/zero", "endless line"),
            ("cat /dev/zero", "endless line"),
        ],
        4,
    ),
)
async def test_a_bad_answer_is_explained(start, command, message):
    _, client = await start(EVAL)
    with pytest.raises(ProtocolError, match=message):
        await client.acquire(command, 1000, 0)


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (f"""{sys.executable} -I -c 'print("@fencepost ready"); open(0).read()'""", "ready`.*flush"),
        ("echo cannot connect; exit 1", "ends:\n  cannot connect"),
        ("echo @fencepost error no driver", "ready`: no driver"),
    ],
)
async def test_a_bad_start_is_explained(start, command, message):
    with pytest.raises(PlaceError, match=message):
        await start(f"command: {command}")


async def test_pause_and_kill_reach_daemons_that_ignore_signals(start, tmp_path):
    one, client = await start(EVAL)
    daemon = "trap '' TERM HUP INT; (setsid env -i sleep 600 & echo $! >pid); timeout 600 sleep 600 &"
    await client.acquire(f"{daemon} echo @fencepost yes", 1000, 0)
    await eventually(lambda: len(one.pids()) == 4, "the shell, the daemon, timeout and its child")
    assert int((tmp_path / "pid").read_text()) in one.pids()
    tree = [psutil.Process(pid) for pid in one.pids()]
    one.pause()
    await eventually(lambda: {member.status() for member in tree} == {"stopped"}, "all are paused")
    one.resume()
    await eventually(lambda: {member.status() for member in tree} == {"sleeping"}, "all are resumed")
    hanging = asyncio.create_task(client.acquire("wait", 1000, 0))
    await one.kill()
    assert (await hanging).type == "info"
    await eventually(lambda: all(map(ended, tree)), "all have exited")


@pytest.mark.live
@pytest.mark.slow
async def test_a_flood_loses_no_answer_and_leaves_a_bounded_log(start, tmp_path):
    one, client = await start(EVAL)
    assert (await client.acquire("yes | head -c 30M; yes | head -c 30M >&2; echo @fencepost yes", 1000, 0)).type == "ok"
    await one.kill()
    assert (tmp_path / "clients" / "client-0.log").stat().st_size <= log_limits.FILE_BYTES_MAX


@needs(vdso_clock.refusal())
async def test_a_clock_shift_reaches_a_child_but_not_programs_started_later(start, tmp_path):
    (tmp_path / "clock.py").write_text(
        "import os, sys, time\nprint('@fencepost ready')\nfor line in sys.stdin:\n"
        "    'spawn' in line and os.system('true')\n    print('@fencepost yes', int(time.time()))"
    )
    one, client = await start(f"command: timeout 600 {sys.executable} -u clock.py\ncalls: token")
    assert await one.shift_clock(ClockSetting(3600 * 10**9)) == 3600 * 10**9
    assert (await client.acquire("k", 1000, 0)).value["token"] > time.time() + 3000
    assert not one.starts_programs
    await one.reset_clock()
    assert (await client.acquire("spawn", 1000, 0)).value["token"] <= time.time()
    assert one.starts_programs


@pytest.mark.parametrize("line", ["flock -w {wait_s} {key}", "flock {key} -c {command}"])
async def test_a_wrapped_command_holds_the_lock_while_its_inner_command_runs(start, tmp_path, line):
    one, client = await start(f"wrap: {line}\ntoken: LOCK_LEASE_MS")
    key, lost = "a $HOME; {key}", []
    client.report_losses(lost.append)
    first = (await client.acquire(key, 1000, 60_000)).value
    assert first["token"] == 4500
    assert (tmp_path / key).exists()
    assert (await client.acquire(key, 1000, 0)).error == "held"
    assert "cannot open" in (await client.acquire("absent/k", 1000, 60_000)).error
    assert [(await client.release(key, first["grant"])).error for _ in range(2)] == [None, "unable"]
    grant = (await client.acquire(key, 1000, 60_000)).value["grant"]
    assert (await client.lost(key, grant)).error == "held"
    psutil.Process(one.pids()[-1]).kill()
    await eventually(lambda: lost == [grant], "the notice")


@pytest.mark.parametrize("output", ["$BUILD/out", "out"])
def test_builds_follow_content(read, tmp_path, output):
    built = read(f"command: sh\nbuild: cp source {output}\nversion: cat {output}").program
    said = []
    for version, builds in (("1.0", 1), ("1.0", 1), ("2.0", 2), ("2.0", 2), ("1.0", 3)):
        (tmp_path / "source").write_text(f"mylock v{version} (linux)")
        assert (program_adapter.prepare(built, said.append).version, len(said)) == (version, builds)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("command: no-such-tool x", "not installed.*\n.*no-such-tool"),
        ("command: sh\nbuild: no-such-tool x", "`build` needs a tool.*\n.*no-such-tool"),
        ("command: sh\nbuild: echo bad syntax >&2; false; true", "exited with 1:\n  bad syntax"),
    ],
)
def test_a_failed_build_is_shown_and_never_cached(read, text, message):
    for _ in range(2):
        with pytest.raises(InstallError, match=message):
            program_adapter.prepare(read(text).program, print)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("comand: x", "lock.yaml:1: comand.*did you mean command"),
        ("command: x\ncalls: [extend]", "one of renew"),
        ("command: x\nsources: absent", "matches nothing"),
        ("command: x\nenv: {DB_PASSWORD: hunter2}", "literal DB_PASSWORD"),
        ("wrap: flock x", "no {key}"),
        ("wrap: flock -w {wait} {key}", "did you mean wait_s"),
        ("workload: {}", "is a scenario"),
        ("- x", "found a list"),
    ],
)
def test_a_bad_file_is_explained(read, text, message):
    with pytest.raises(UnknownNameError, match=message):
        read(text)


def test_a_file_saved_on_windows_with_a_list_of_arguments(read):
    assert read("command: [sh, my lock.sh]\r\n", "utf-16").program.command == "sh 'my lock.sh'"
