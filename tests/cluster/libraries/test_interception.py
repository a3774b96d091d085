"""A real client process reports its file operations, and the calls that block its event loop."""

import asyncio
import sys
import time
from pathlib import Path

import pytest

from cluster.libraries import adapter_metadata
from cluster.libraries.clients import LibraryClients
from cluster.libraries.file_recorder import FileRecorder
from cluster.wire import log
from cluster.wire.trap import Trap
from tests.cluster.libraries.connected import SERVERS, connect
from tests.patience import PATIENCE_S

#: The acquire of the key `kN` runs line N of the test, which is line N + FIRST_LINE of the file.
ADAPTER = """import asyncio, fcntl, os, pathlib, platform, shutil, socket, subprocess, tempfile, threading, time, uuid
from os import unlink; import io, struct; WRITE, UNLOCK = (struct.pack("hhqqi4x", kind, 0, 0, 0, 0) for kind in (1, 2))
from time import sleep
class Lock:
    locker = fcntl.flock
    def __init__(self, server): os.chdir(server.folder); time.sleep(0.001)
    def release(self, lock): pass
    {prefix}def acquire(self, key, lease_s, wait_s):
{lines}
        return key
"""
FIRST_LINE = 9
FILES = {
    "p = pathlib.Path(key); p.write_text('é'); assert p.read_text() == 'é'": "create KEY,write KEY,open KEY,read KEY",
    "os.close(os.open(key + '.lock', os.O_CREAT)); unlink(key + '.lock')": "create KEY.lock,unlink KEY.lock",
    # Dropping a file object must still release its lock.
    "[self.locker(open(key, 'a'), fcntl.LOCK_EX) for _ in 'ab']": ",".join(["create KEY,flock KEY,close KEY"] * 2),
    "f = open(key, 'wb'); fcntl.lockf(f, 2); fcntl.lockf(f, fcntl.LOCK_UN)": "create KEY,lockf KEY,unlock KEY",
    "os.replace(tempfile.NamedTemporaryFile(dir='.', delete=False).name, key)": "create tmpID,rename KEY",
    "os.mkdir(f'{key}.{socket.gethostname()}.{os.getpid()}.{uuid.uuid4()}')": "mkdir KEY.ID",
    "assert os.mkdir in os.supports_dir_fd; os.mkdir(key, dir_fd=os.open('.', 0))": "open DIR,mkdir KEY",
    "open(__file__).read(); assert socket.getfqdn() == platform.node() == os.uname()[1] == 'host-of-client-0'": "",
    "fcntl.fcntl(open(key, 'a'), fcntl.F_OFD_SETLK, WRITE)": "create KEY,fcntl KEY,close KEY",
    "f = open(key, 'a'); fcntl.fcntl(f, fcntl.F_SETLKW, WRITE); fcntl.fcntl(f.fileno(), fcntl.F_SETLK, UNLOCK)": (
        "create KEY,fcntl KEY,unlock KEY"
    ),
    "f = open(key, 'a'); fcntl.fcntl(f, fcntl.F_GETFD); fcntl.fcntl(f, fcntl.F_GETLK, WRITE)": "create KEY,getlk KEY",
    "f = os.open(key, os.O_CREAT | os.O_RDWR); os.writev(f, [b'x']); os.fdatasync(f); os.fstat(f)": (
        "create KEY,write KEY,fsync KEY,fstat KEY"
    ),
    "assert not os.access(key, 0); os.mkfifo(key); assert os.access(key, 0)": "access KEY,create KEY,access KEY",
    "io.FileIO(key, 'x').write(b'x'); type('Mine', (io.FileIO,), {})(key).read()": (
        "create KEY,write KEY,open KEY,read KEY"
    ),
    "assert isinstance(open(__file__, 'rb').raw, io.FileIO) and not isinstance(io.BytesIO(), io.FileIO)": "",
    "tempfile.NamedTemporaryFile(dir='.').close()": "create tmpID,unlink tmpID",
    "list(pathlib.Path().glob('*.lock'))": "list DIR",
    "tempfile._name_sequence = iter([f'ab{key}_cde']); tempfile.mkdtemp(dir='.')": "mkdir tmpID",
}
BLOCKING = {
    "time.sleep(0.001)": "time.sleep",
    "sleep(0.001)": "time.sleep",
    "a, b = socket.socketpair(); a.send(b'x'); b.recv(1)": "socket.recv",
    "fcntl.flock(open(key, 'a'), fcntl.LOCK_EX)": "fcntl.flock",
    "fcntl.fcntl(open(key, 'a'), fcntl.F_OFD_SETLKW, WRITE)": "fcntl.fcntl",
    "fcntl.fcntl(open(key, 'a'), fcntl.F_OFD_SETLK, WRITE)": None,
    "threading.Event().wait(0.001)": "Condition.wait",
    "subprocess.run('true')": "Popen.wait",
    "time.sleep(0); sum(range(10**6)); await asyncio.sleep(0.001)": None,
    "await asyncio.to_thread(time.sleep, 0.001)": None,
    "fcntl.flock(open(key, 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)": None,
    "a, b = socket.socketpair(); a.send(b'x'); await (await asyncio.open_connection(sock=b))[0].read(1)": None,
}


@pytest.fixture
async def start(tmp_path):
    started, wire = [], log.WireLog()
    wire.open(tmp_path / "wire", time.monotonic_ns)
    (tmp_path / "nodes/n2/data").mkdir(parents=True)

    async def start(lines, prefix="", traps=(), stops=()):
        body = "\n".join(f"        if key == 'k{number}': {line}" for number, line in enumerate(lines))
        (tmp_path / "mine.py").write_text(ADAPTER.format(prefix=prefix, lines=body))
        started.append(
            clients := LibraryClients(adapter_metadata.find("mine", [tmp_path]), Path(sys.executable), tmp_path)
        )
        clients.use_files({"client-0": FileRecorder("client-0", "n2", wire, traps, stops)}, host_names=True)
        await clients.start(SERVERS)
        return clients, await connect(clients)

    yield start
    for clients in started:
        await clients.close()
    wire.close()


async def test_each_operation_on_a_lock_file_has_a_stable_label(start, tmp_path):
    _, client = await start(FILES)
    for number, labels in enumerate(FILES.values()):
        began, outcome = time.monotonic_ns(), await client.acquire(f"k{number}", 1000, 0)
        made = [one.label for one in log.read(tmp_path / "wire") if one.kind == "request" and one.time > began]
        assert (outcome.error, ",".join(made)) == (None, labels)


@pytest.mark.parametrize(("reply", "fails"), [(False, False), (False, True), (True, False)])
async def test_a_client_waits_at_an_operation_until_it_is_delivered_or_failed(reply, fails, start, tmp_path):
    trap, made = Trap("mkdir KEY", 1, reply=reply), (tmp_path / "nodes/n2/data/k0").exists
    _, client = await start(["os.mkdir(key)"], traps=[trap], stops=["mkdir KEY"])
    call = asyncio.create_task(client.acquire("k0", 1000, 0))
    held = await asyncio.wait_for(trap.caught, PATIENCE_S)
    assert (made(), call.done()) == (reply, False)
    (held.reject if fails else held.deliver)()
    assert ((await call).type, made()) == (("info", False) if fails else ("ok", True))


async def test_a_failed_access_returns_false(start):
    trap = Trap("access", 1, reply=False)
    trap.caught.add_done_callback(lambda caught: caught.result().reject())
    _, client = await start(["assert os.access('.', os.F_OK) is False"], traps=[trap], stops=["access"])
    assert (await client.acquire("k0", 1000, 0)).type == "ok"


@pytest.mark.parametrize("prefix", ["async ", ""])
async def test_only_a_blocking_call_in_an_event_loop_is_reported(prefix, start):
    lines = {line: call for line, call in BLOCKING.items() if prefix or call}
    clients, client = await start(lines, prefix)
    for number in range(len(lines)):
        assert (await client.acquire(f"k{number}", 1000, 0)).error is None
    calls = enumerate(lines.values(), FIRST_LINE)
    assert clients.blocking_calls == {f"{call} at mine.py:{line} in acquire" for line, call in calls if call and prefix}
