"""From a red suite to its bug: `explain`, `open` and the suite's page."""

import json
import shutil
import webbrowser
from pathlib import Path
from urllib.parse import unquote, urlparse

import pytest

from fencepost.findings import storage
from fencepost.gates.suites import page
from tests.fencepost.pages import HOSTILE, Page
from tests.fencepost.suites.made_up_runs import Story, night
from tests.fencepost.typed import TINY, fencepost

RED = """
name: red
place: sim
mutant: every-node-grants
nodes: 3
time_limit: 2s
workload: {kind: mutex, clients: 3, keys: 1, rate: 20/s, lease: 1s, hold: 100ms}
nemesis: [{fault: pause, target: one, at: 1s, for: 500ms}]
checks: [mutual-exclusion]
"""


@pytest.fixture(scope="module")
def after_red(tmp_path_factory):
    """A project whose suite found a bug in its first run, and none in its last."""
    project = tmp_path_factory.mktemp("project")
    (project / "red.yaml").write_text(RED)
    (project / "tiny.yaml").write_text(TINY)
    (project / "site").mkdir()
    assert fencepost("suite", "red.yaml", "tiny.yaml", "--html=site/index.html", cwd=project).returncode == 1
    assert (project / "store/latest").resolve().parent.name == "x"
    return project


@pytest.fixture
def project(after_red, tmp_path):
    return shutil.copytree(after_red, tmp_path / "moved", symlinks=True)


@pytest.fixture
def opened(monkeypatch, project):
    def page_of(*arguments):
        addresses = []
        monkeypatch.setattr(webbrowser, "open", lambda address: addresses.append(address) or True)
        assert fencepost("open", *arguments, cwd=project).returncode == 0
        return Path(unquote(urlparse(*addresses).path))

    return page_of


@pytest.mark.parametrize("archived", [False, True])
def test_explain_and_open_show_the_bug_of_a_suite_whose_last_run_passed(project, opened, archived):
    (bug,) = storage.load(project / "store/findings")
    if archived:
        (project / "store/latest").unlink()
    told = fencepost("explain", cwd=project)
    assert (told.returncode, told.stdout) == (1, fencepost("explain", bug.id, cwd=project).stdout)
    assert json.loads(fencepost("explain", "--json", cwd=project).stdout)["claim"] == "mutual-exclusion"
    assert opened() == opened(bug.id)
    assert bug.shown.sentence in Page(opened().read_text()).text


def test_a_later_run_or_a_named_one_is_shown_instead(project, opened):
    assert fencepost("explain", "store/latest", cwd=project).returncode == 0
    assert fencepost("run", "tiny.yaml", cwd=project).returncode == 0
    assert fencepost("explain", cwd=project).returncode == 0
    assert opened() == (project / "store/latest/report.html").resolve()


def test_a_bug_that_the_suite_lacks_is_refused(project):
    assert fencepost("explain", "--finding=2", cwd=project).returncode == 254
    assert fencepost("open", "f0000000", cwd=project).returncode == 254
    assert fencepost("explain", "--claim=fencing", cwd=project).returncode == 0
    shutil.rmtree(project / "store/findings")
    assert fencepost("explain", cwd=project).returncode == 254


def test_the_page_has_the_bug_and_its_picture_in_one_file(project):
    (bug,) = storage.load(project / "store/findings")
    shown = Page((project / "site/index.html").read_text())
    assert bug.shown.sentence in shown.text
    assert "script" not in shown.tags
    assert (project / "site/index.html").read_text().count(' wrong"') == 1
    picture, *links = shown.fetched
    assert picture.startswith("data:image/svg+xml")
    assert [(project / "site" / unquote(link)).is_file() for link in links] == [True] * 3


def test_the_worst_bug_comes_first_and_a_known_one_after_the_news(tmp_path):
    def shown(*stories):
        summary, found = night(tmp_path, *(story.run(tmp_path) for story in stories), only_new=True)
        text = page.render(summary, found, tmp_path)
        places = {text.index(f'id="{bug.id}"'): bug.shown.claim for bug in found.known}
        return [places[place] for place in sorted(places)]

    overlap, stale = Story().overlap(1), Story().stale_token(1)
    assert shown(stale, overlap) == ["mutual-exclusion", "fencing"]
    shutil.rmtree(tmp_path / "findings")
    shown(overlap)
    assert shown(overlap, stale) == ["fencing", "mutual-exclusion"]


def test_a_name_stays_text(tmp_path):
    shown = Page(page.render(*night(tmp_path, Story().overlap(1).run(tmp_path, name=HOSTILE)), tmp_path))
    assert HOSTILE in shown.text
    assert not {"script", "b"} & set(shown.tags)
