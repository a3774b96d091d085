"""A request is traced to the line that sent it, however the library does its I/O."""

import json
import subprocess
import sys
import time

import pytest

from checker import Finding, Verdict
from checker.history import Event, History
from checker.verdict import CitedOperation
from cluster.libraries.runtime import line_trace
from cluster.wire.log import Record
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.client_traces import Traces
from tests.sampling import first_quick

#: A client library. `arrived` has the times at which a proxy would have seen its requests.
DRIVER = """
import asyncio, socket, time
from concurrent.futures import ThreadPoolExecutor
arrived, (ours, theirs) = [], socket.socketpair()
def native(): arrived.append(time.monotonic_ns())
def post(): ours.sendall(b"x")
def threaded(): ThreadPoolExecutor().submit(native).result()
async def awaited():
    asyncio.get_running_loop().call_soon(native)
    await asyncio.sleep(0.01)
async def write(): post(); native()
async def in_a_task(): await asyncio.ensure_future(write())
"""
BESIDE_A_TASK = """
async def count():
    {}
async def take():
    task = driver.asyncio.ensure_future(count())
    await driver.{}()  # here
driver.asyncio.run(take())"""
LIBRARY = "import driver\nclass Lock:\n    def take(self):\n        driver.native()  # here\n"
#: The library under test, in which every request passes `send`.
JOBS = "import driver\ndef send():\n    driver.native()\ndef beat():\n    send()\n    send()  # here\n"
LOCKS = {
    "a C extension": "x = 1\ndriver.native()  # here\nx = 2",
    "an I/O thread": "driver.threaded()  # here\nx = 2",
    "no wait for the reply": "driver.post()  # here\ndriver.native()",
    "after a helper": "def check():\n    return True\ncheck() and driver.native()  # here",
    "a thread": "def renew():\n    driver.native()  # here\nimport threading\nthreading.Thread(target=renew).run()",
    "asyncio": """
async def check():
    await driver.asyncio.sleep(0)
async def take():
    await check() or await driver.awaited()  # here
    return 1
driver.asyncio.run(take())""",
    "a write from a task, beside another": BESIDE_A_TASK.format("await driver.asyncio.Future()", "in_a_task"),
    "beside a task that has ended": BESIDE_A_TASK.format("x = 1", "awaited"),
    "beside a task that sleeps": BESIDE_A_TASK.format("await driver.asyncio.sleep(9)", "awaited"),
    "in a task of its own": """
async def send():
    await driver.awaited()  # here
async def take():
    await driver.asyncio.ensure_future(send())
driver.asyncio.run(take())""",
    "a library's lock": "import mylib\nmylib.Lock().take()",
    "an exception": """
def fail():
    int("x")  # here
try:
    try:
        fail()
    finally:
        driver.native()
except ValueError:
    pass""",
    "a library without a telling name": "import jobs\njobs.beat()",
    "a file": "open(__file__).close()  # here\nx = 2",
}


@pytest.mark.live
@pytest.mark.parametrize("name", first_quick(LOCKS, 2))
def test_the_sending_line_is_named(name, tmp_path):
    for folder in ("site-packages", "clients", "nodes"):
        (tmp_path / folder).mkdir()
    (tmp_path / "site-packages/driver.py").write_text(DRIVER)
    (tmp_path / "site-packages/mylib.py").write_text(LIBRARY)
    (tmp_path / "site-packages/jobs.py").write_text(JOBS)
    (tmp_path / "site-packages/my_jobs-1.dist-info").mkdir()
    (tmp_path / "site-packages/my_jobs-1.dist-info/RECORD").write_text("jobs.py,,\n")
    (tmp_path / "mine.py").write_text(f"import driver\n{LOCKS[name]}\n")
    (tmp_path / "nodes/origin.json").write_text('{"clock": "", "at_ns": 0}')
    program = f"""
import runpy, sys
sys.path.append({str(tmp_path / "site-packages")!r})
import driver
trace = runpy.run_path({line_trace.__file__!r})
trace["LineTrace"]("clients/client-0.lines", "my-jobs").start()
with trace["during"]({{}}):
    runpy.run_path({str(tmp_path / "mine.py")!r})
print(driver.arrived)
"""
    output = subprocess.run([sys.executable, "-Sc", program], cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout
    wire = [Record(n, at, "request", "client-0", "n1", 1, f"SET{n}") for n, at in enumerate(json.loads(output))]
    raised = Event(1, time.monotonic_ns(), 0, "info", "acquire", "k", {"reason": "raised"})
    history = History.of([Event(0, 0, 0, "invoke", "acquire", "k", {"lease_ms": 1}), *[raised] * ("except" in name)])
    cited = CitedOperation(0, None, 0, None, "acquire", "k", "info", None, None, 0, None, "")
    blame = Blame(Finding("errors", Verdict.INVALID, "", "k", (cited,)), history, wire, 1)
    traces = Traces(RunFolder(tmp_path))
    source = source_lines.describe(source_lines.find(blame, traces), blame, traces, tmp_path)
    assert source.frames[0].code.endswith("# here")
    assert source.frames[-1].file == "mine.py"
    assert [one.function for one in source.through] == ["send"] * ("jobs" in LOCKS[name])


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("reason", ["raised", "other"])
@pytest.mark.parametrize(("thread", "function"), [(0, "first"), (1, "second"), (2, None)])
def test_a_call_is_explained_by_its_own_thread_or_not_at_all(thread, function, reason, tmp_path):
    for folder in ("clients", "nodes"):
        (tmp_path / folder).mkdir()
    (tmp_path / "nodes/origin.json").write_text('{"clock": "", "at_ns": 0}')
    (tmp_path / "mine.py").write_text(f"""
import concurrent.futures, contextlib, runpy, socket, threading
trace, (ours, theirs) = runpy.run_path({line_trace.__file__!r}), socket.socketpair()
def first(): int("x")
def second(): int("x")
def watchdog(): ours.sendall(b"x"), int("x")
trace["LineTrace"]("clients/client-0.lines").start()
exec('''
with trace["during"]({{}}), contextlib.suppress(ValueError):
    first()
with trace["during"]({{"thread": 1}}):
    concurrent.futures.ThreadPoolExecutor().submit(second).exception()
    (other := threading.Thread(target=watchdog)).start(), other.join()
''')
""")
    subprocess.run([sys.executable, "-S", "mine.py"], cwd=tmp_path, capture_output=True, check=True)
    now = time.monotonic_ns()
    asked = Event(0, 0, 0, "invoke", "acquire", "k", {"lease_ms": 1, "thread": thread})
    history = History.of([asked, Event(1, now, 0, "info", "acquire", "k", {"reason": reason})])
    cited = CitedOperation(0, None, 0, None, "acquire", "k", "info", None, None, 0, None, "")
    renewal = Record(1, now, "request", "client-0", "n1", 1, "PEXPIRE")
    blame = Blame(Finding("errors", Verdict.INVALID, "", "k", (cited,)), history, [renewal], 1)
    line = source_lines.find(blame, Traces(RunFolder(tmp_path)))
    assert (line and line.entry.frames[0][2]) == function


@pytest.mark.parametrize(
    ("writes", "command"),
    [
        ([b"PUT /secret HTTP/1.1\r\n\r\n", b'{"secret": 1}'], "PUT"),
        ([b"*2\r\n$4\r\nauth\r\n$6\r\nsecret\r\n"], "AUTH"),
        ([b"secret"], "data"),
    ],
)
def test_an_encrypted_request_is_named_by_its_command_alone(writes, command, tmp_path):
    for folder in ("clients", "nodes"):
        (tmp_path / folder).mkdir()
    (tmp_path / "nodes/origin.json").write_text('{"clock": "", "at_ns": 0}')
    (tmp_path / "mine.py").write_text(f"""
import contextlib, runpy, ssl
runpy.run_path({line_trace.__file__!r})["LineTrace"]("clients/client-0.lines").start()
connection = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="n1")
for data in {writes!r}:
    with contextlib.suppress(ssl.SSLWantReadError):
        connection.write(data)
""")
    subprocess.run([sys.executable, "mine.py"], cwd=tmp_path, check=True)
    request = Record(1, time.monotonic_ns(), "request", "client-0", "n1", 1, "data")
    assert Traces(RunFolder(tmp_path)).label(request) == command
    assert "secret" not in (tmp_path / "clients/client-0.lines").read_text()
