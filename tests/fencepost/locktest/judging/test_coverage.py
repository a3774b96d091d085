"""A test knows which lines of the lock ran, however their thread or process ended."""

import os
import signal
import subprocess
import sys

import pytest

from cluster import redaction
from cluster.libraries.runtime import line_coverage, line_trace
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging import lock_coverage
from fencepost.campaigns.locktest.pages import html_report, summary
from fencepost.output import markdown
from fencepost.results.lock_test import LockTestResult
from tests.fencepost import printed

LOCK = '''
import asyncio, os, threading

NAMES = [name for name in "ab"]

def decorator(function):
    return function

def watch():
    go.wait()
    return "in a thread that the import started"

go = threading.Event()
watcher = threading.Thread(target=watch)
watcher.start()

class Lock:
    @decorator
    def acquire(self, busy: bool = False) -> None:
        """A docstring is not code."""
        if busy:
            return "<b>hunter2-secret</b>"  # never
        go.set()
        watcher.join()
        thread = threading.Thread(
            target=lambda: asyncio.run(self.renew()),
        )
        thread.start()
        thread.join()
        if os.fork() == 0:
            os._exit(0)
        os.wait()
        os.kill(os.getpid(), 9)

    async def renew(self):
        try:
            await asyncio.sleep(0)
        except OSError:  # never
            return False  # never
        return True

    def unused(self):
        return 1  # never
'''
CLIENT = """
import sys
from runtime import line_coverage, line_trace
sys.path.append(sys.argv[1])
coverage = line_coverage.LineCoverage()
coverage.before_import()
import my_lock
coverage.start()
if sys.argv[2] == "True":
    trace = line_trace.LineTrace(sys.argv[1] + "/trace")
    trace.on_line = coverage.add
    trace.start()
my_lock.Lock().acquire()
"""


def covered(folder, source=LOCK, traced=False, python=sys.executable):
    (folder / "clients").mkdir()
    (folder / "my_lock.py").write_text(source)
    record = folder / "clients" / f"client-0{line_coverage.SUFFIX}"
    variables = {**os.environ, line_coverage.VARIABLE: str(record), line_coverage.IMPORTS_VARIABLE: "1"}
    client = subprocess.run([python, "-c", CLIENT, folder, str(traced)], cwd=line_trace.RUNTIME, env=variables)
    assert client.returncode == -signal.SIGKILL
    lines = lock_coverage.reached(RunFolder(folder))
    assert lock_coverage.collect(RunFolder(folder)) == lines
    assert not record.exists()
    return lock_coverage.measure(lines, python, "", folder)


def result_with(coverage):
    return LockTestResult("lock", "files", "valid", 0, 1, ".", {}, [], [], [], {}, [], coverage=coverage)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("traced", [False, True])
def test_threads_forks_and_killed_clients_count(tmp_path, traced):
    (file,) = covered(tmp_path, traced=traced)
    never = [number for number, line in enumerate(LOCK.splitlines(), 1) if line.endswith("# never")]
    assert [number for gap in file.gaps for number in gap.missed] == never
    assert [gap.function for gap in file.gaps if not gap.called] == ["Lock.unused"]
    assert (file.file, file.lines - file.ran) == ("my_lock.py", len(never))


@pytest.mark.live
def test_the_reports_show_missed_lines_as_text(tmp_path, monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())
    (file,) = covered(tmp_path)
    result = result_with([file])
    page = html_report.render(result, tmp_path)
    assert page.count("<mark>") == LOCK.count("# never")
    assert "&lt;b&gt;hunter2-secret" in page
    for text in (page, markdown.page(summary.of(result, drawn=True)), printed.of_test(result)):
        assert f"{file.ran} of {file.lines} lines" in text


@pytest.mark.parametrize("secret", [f"-----BEGIN PRIVATE KEY-----{'A' * 64}", "Registered7x", "redis://a:Literal9x@b"])
@pytest.mark.live
def test_no_line_of_a_withheld_file_is_quoted(tmp_path, monkeypatch, secret):
    monkeypatch.setattr(redaction, "_spellings", ())
    redaction.register("Registered7x")
    (file,) = covered(tmp_path, LOCK.replace("hunter2-secret", secret))
    assert not any(gap.code for gap in file.gaps)
    assert html_report.render(result_with([file]), tmp_path).count("<mark>") == LOCK.count("# never")


def test_without_sources_there_is_no_figure(tmp_path):
    assert lock_coverage.measure({(str(tmp_path / "gone.py"), 1)}, sys.executable, "", tmp_path) == []
    assert "Coverage" not in printed.of_test(result_with([]))


@pytest.mark.live
def test_an_exit_hook_counts_and_the_interpreter_shuts_down_untraced(tmp_path):
    source = """
import atexit, os, sys
class Lock:
    def acquire(self):
        atexit.register(self.hook)
        sys.kept = self
    def hook(self):
        return
    def __del__(self, kill=os.kill, pid=os.getpid(), traced=sys.gettrace):
        traced() or kill(pid, 9)
"""
    (file,) = covered(tmp_path, source)
    assert [gap.function for gap in file.gaps] == ["Lock.__del__"]
