"""A maintainer's three uses of an installed Fencepost, in their own repository."""

import json
import re
import shutil
import subprocess

import pytest
import requests

from tests.fencepost.releases.repository import git, installed_fencepost, make, wheel_of
from tests.needed import needs_program
from tests.wheels import offline

pytestmark = [pytest.mark.live, pytest.mark.slow]


@needs_program("redis-server")
@pytest.mark.release
def test_suite_bug_report_and_audit(tmp_path, monkeypatch):
    installed_fencepost(tmp_path)
    monkeypatch.delenv("PYTHONPATH", raising=False)
    offline(monkeypatch, tmp_path)
    repository = make(tmp_path / "latch", "1.0")

    def fencepost(code, *arguments, cwd=repository):
        done = subprocess.run([tmp_path / "env/bin/fencepost", *arguments], cwd=cwd, capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    for version, code, text in [("1.0", 0, "\nVALID: "), ("1.1", 1, "\nNEW "), ("1.2", 0, "\nFixed: ")]:
        git(repository, "checkout", "-q", f"v{version}")
        assert text in fencepost(code, "suite", "chaos/load.yaml", "--fail-on", "new")
    broken = f"latch 1.1 ({git(repository, 'rev-parse', 'v1.1')[:7]})"
    compared = fencepost(1, "diff", "1.0", "v1.1")
    assert all(text in compared for text in ("latch 1.0", broken, "got worse"))

    serve = [tmp_path / "env/bin/fencepost", "serve", "--port", "0"]
    with subprocess.Popen(serve, cwd=repository, stdout=subprocess.PIPE, text=True) as server:
        try:
            address = re.search(r"http://[\d.:]+", server.stdout.readline())[0]
            assert broken in requests.get(address).text
            releases = requests.get(f"{address}/releases").text
        finally:
            server.terminate()
    assert all(f"latch {version} (" in releases for version in ("1.0", "1.1", "1.2"))

    git(repository, "checkout", "-q", "v1.0")
    for version, code, result in [("1.1", 1, "FAILED"), ("1.2", 0, "WARNED")]:
        out, wheel = tmp_path / f"audit-{version}", wheel_of(tmp_path, version)
        assert f"latch {version}" in fencepost(
            code, "audit", "chaos/load.yaml", "--suite-only", "--subject", wheel, "--out", out
        )
        assert json.loads((out / "statement.json").read_text())["predicate"]["subjectTied"]
        assert f"{result}: {wheel.name}" in fencepost(0, "audit", "verify", out, cwd=tmp_path)

    [finding] = (repository / "store/findings").iterdir()
    shutil.copytree(finding, tmp_path / "report")
    shutil.rmtree(repository)
    shutil.rmtree(tmp_path / "cache")
    assert broken in (tmp_path / "report/issue.md").read_text()
    repeated = fencepost(1, "repro", "report/repro.yaml", cwd=tmp_path)
    assert broken in repeated
    assert "differs" not in repeated
