"""A team's week of nightly suites, with the command that `fencepost new ci` wrote and an installed Fencepost."""

import html
import json
import os
import re
import shlex
import shutil
import subprocess
from urllib.parse import urljoin

import pytest
import requests
import yaml

from tests.fencepost.releases.repository import git, installed_fencepost
from tests.needed import needs_program

pytestmark = [pytest.mark.live, pytest.mark.slow]

LOCK = """
import socket, time, uuid

SCRIPT = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"

class Latch:
    server = "redis"

    def __init__(self, server):
        self.address = server.host, server.port

    def call(self, *words):
        request = f"*{len(words)}\\r\\n" + "".join(f"${len(str(word))}\\r\\n{word}\\r\\n" for word in words)
        with socket.create_connection(self.address, timeout=30) as connection:
            connection.sendall(request.encode())
            return connection.recv(100).split()[0] in (b"+OK", b":1")

    def acquire(self, key, lease_s, wait_s):
        owner, ms, deadline = uuid.uuid4().hex, int(lease_s * 1000), time.monotonic() + wait_s
        while not (TAKE):
            if time.monotonic() >= deadline:
                return None
            time.sleep(0.1)
        return key, owner

    def release(self, lock):
        return FREE
"""
ATOMIC = 'self.call("SET", key, owner, "NX", "PX", ms)'
CHECKS_FIRST = 'not self.call("EXISTS", key) and self.call("SET", key, owner, "PX", ms)'
OWN_ONLY = 'self.call("EVAL", SCRIPT, 1, *lock)'
ANY_OWNER = 'self.call("DEL", lock[0])'
#: What a night has time for. Naming the cases keeps the week short, and the same on a busy machine.
SHORT = ["acquire.SET.hold-request"]
LONG = [*SHORT, "release.DEL.hold-request", "basic-checks"]
#: The code, the cases, the exit code and the findings' states of each night.
WEEK = [
    (ATOMIC, OWN_ONLY, SHORT, 0, []),
    (ATOMIC, ANY_OWNER, SHORT, 1, ["new"]),
    (ATOMIC, ANY_OWNER, SHORT, 0, ["ongoing"]),
    (ATOMIC, ANY_OWNER, LONG, 0, ["ongoing"]),
    (CHECKS_FIRST, ANY_OWNER, SHORT, 1, ["ongoing", "new"]),
    (ATOMIC, OWN_ONLY, SHORT, 0, ["resolved", "resolved"]),
    (ATOMIC, ANY_OWNER, SHORT, 1, ["new", "resolved"]),
]


def shell(command, code):
    done = subprocess.run(command, shell=True, capture_output=True, text=True)
    assert done.returncode == code, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


def nightly_command(repository):
    shell("fencepost new ci github", 0)
    workflow = yaml.safe_load((repository / ".github/workflows/fencepost.yml").read_text())
    (command,) = (step["run"] for step in workflow["jobs"]["fencepost"]["steps"] if " suite " in step.get("run", ""))
    # This leaves no time for the search, one run of which takes longer than a whole night here.
    return re.sub(r"--for \S+", "--for 90s", command[command.index("fencepost suite") :])


def served_pages():
    """Return the pages that the list of findings leads to, by their paths. Every link must work."""
    with subprocess.Popen(["fencepost", "serve", "--port", "0"], stdout=subprocess.PIPE, text=True) as server:
        try:
            root = re.search(r"http://[\d.:]+", server.stdout.readline())[0]
            pages, waiting = {}, [f"{root}/"]
            while waiting:
                address = waiting.pop()
                if address.startswith(root) and (path := address.removeprefix(root)) not in pages:
                    answer = requests.get(address)
                    assert answer.ok, path
                    pages[path] = html.unescape(answer.text)
                    links = re.findall(r'<(?:a|img) [^>]*(?:href|src)="([^"#]+)', answer.text)
                    waiting += (urljoin(address, html.unescape(link)) for link in links)
            return pages
        finally:
            server.terminate()


@needs_program("redis-server")
def test_a_week_has_two_findings(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(installed_fencepost(tmp_path).parent), prepend=os.pathsep)
    monkeypatch.delenv("PYTHONPATH", raising=False)
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(tmp_path / "summary.md"))
    (repository := tmp_path / "latch").mkdir()
    monkeypatch.chdir(repository)
    git(repository, "init", "-q")
    command, states, commits, bug_ids = None, {}, [], []
    for night, (take, free, cases, code, expected) in enumerate(WEEK):
        (repository / "latch.py").write_text(LOCK.replace("TAKE", take).replace("FREE", free))
        scenario = {"library": "latch", "seed": night, "test": {"only": cases}}
        (repository / "latch.yaml").write_text(yaml.safe_dump(scenario))
        git(repository, "add", "latch.py", "latch.yaml")
        git(repository, "commit", "-qm", f"night {night}")
        commits.append(git(repository, "rev-parse", "HEAD"))
        command = command or nightly_command(repository)
        (repository / "store/latest").unlink(missing_ok=True)
        for path in repository.glob("store/*"):  # CI keeps only the findings
            if path.name != "findings":
                shutil.rmtree(path)
        output = shell(f"{command} --seed {night} --summary summary.json", code)
        findings = json.loads((repository / "summary.json").read_text())["findings"]
        states |= {finding["id"]: finding["state"] for finding in findings}
        bug_ids.append({name for finding in findings for name in finding["ids"]})
        assert list(states.values()) == expected, output
    assert bug_ids[2] < bug_ids[3], "more time shows the bug in another way"

    first, second = states
    pages = served_pages()
    assert f"/findings/{second}" in pages
    (report,) = re.findall(r"^ +Report: store(\S+)", output, re.MULTILINE)  # the bug's, not the suite's
    files = (tmp_path / "summary.md", repository / "results.xml", repository / f"store/findings/{first}/issue.md")
    (entry,) = (finding["entry"] for finding in findings if finding["id"] == first)
    assert re.match(r"latch.py:\d+ in (release|call) sent DEL", entry["where"][0])
    for text in (output, pages[f"/findings/{first}"], pages[f"/runs{report}"], *(file.read_text() for file in files)):
        assert all(part in " ".join(text.split()) for part in (entry["where"][0], entry["cause"], entry["fix"]))
    assert re.search(f"Since: +{commits[6][:12]}.* {commits[5][:12]}", output)

    shell(re.search("Docs: +(.*)", output)[1], 0)
    assert entry["fix"] in shell(re.search("Replay: (.*)", output)[1], 1)
    assert "EXISTS" in shell(f"fencepost explain {second}", 1)
    replay, bisect = re.findall('<code class="command">(.*?)</code>', pages[f"/findings/{first}"])
    assert shlex.split(bisect)[:3] == ["git", "bisect", "run"]
    git(repository, "bisect", "start", commits[2], commits[0])
    assert f"{commits[1]} is the first bad commit" in shell(bisect, 0)
    git(repository, "checkout", "-q", commits[5])
    shell(replay, 0)
