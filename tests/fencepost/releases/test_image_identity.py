"""An unchanged build is the same code, although the containerd image store gives it a new ID."""

import hashlib
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
from docker.models.images import Image

from cluster.code_identity import Subject, build_digests
from cluster.places.docker import node_image
from cluster.places.docker.compose import compose_cli, images
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.suites import comparison
from fencepost.runs.provenance import containers, tested_code
from fencepost.runs.store import index
from fencepost.scenario.replay_code_lookup import stored_compose_file
from tests.fencepost.releases.repository import git, make


def built(image_id, layers=("a", "b"), **settings):
    attributes = {"Id": f"sha256:{image_id}", "RootFS": {"Layers": layers}, "Config": {"Cmd": ["serve"], **settings}}
    return node_image.subject("lock:dev", Image(attributes))


def stored(path, image):
    run = RunFolder(path)
    stored_compose_file(run).parent.mkdir(parents=True)
    services = {"lock": {containers.IMAGE_ID: f"sha256:{image.sha256}"}}
    stored_compose_file(run).write_text(json.dumps({"services": services}))
    components = [Subject("server", "tcp", image.label).to_dict(), image.to_dict()]
    run.versions.write_text(json.dumps({"subject": image.to_dict(), "components": components}))
    run.scenario.write_text("time_limit: 1s\n")
    run.results.write_text(json.dumps({"verdict": "valid"}))
    return run


@pytest.mark.parametrize(
    ("before", "same"),
    [
        (built("1"), True),
        (built("1", Labels={"built": "yesterday"}, Image="sha256:0", User="", Tty=False), True),
        (replace(built("2"), layers_sha256=None), True),
        (replace(built("1"), layers_sha256=None), False),
        (built("1", ("b", "a")), False),
        (built("1", Env=["FSYNC=0"]), False),
    ],
)
def test_findings_replays_and_diff_agree_on_whether_an_image_has_changed(tmp_path, before, same):
    now = built("2")
    assert now.same_code(before) == same
    runs = stored(tmp_path / "s/1", before), stored(tmp_path / "s/2", now)
    assert (build_digests(runs[0].components())[0] in build_digests(runs[1].components())) == same
    assert any(tested_code._other_versions(*runs)) != same
    scenario = SimpleNamespace(deployment=SimpleNamespace(variables=(), files=(), is_recorded=False))
    assert any(containers.differences(scenario, *runs)) != same
    assert len(comparison.newest_builds(index.runs(tmp_path, keep=False))) == 1 + same


def test_the_digest_that_earlier_releases_stored_still_matches():
    assert hashlib.sha256(b"2").hexdigest()[:12] in build_digests([built("2")])


def test_a_project_is_built_without_attestations(tmp_path, monkeypatch):
    calls = []
    monkeypatch.setattr(compose_cli, "run", lambda *arguments: calls.append(arguments))
    build = {"context": str(tmp_path)}
    images.ensure(None, {"services": {"lock": {"build": build | {"provenance": "true", "sbom": "true"}}}}, print)
    [(_, document, environment)] = calls
    assert (document["services"]["image"]["build"], environment["BUILDX_NO_DEFAULT_ATTESTATIONS"]) == (build, "1")


@pytest.mark.parametrize("by_compose", [False, True])
@pytest.mark.parametrize("change", [None, "commit", "uncommitted", "argument", "setting"])
def test_a_rebuild_of_one_checkout_is_the_same_code(tmp_path, monkeypatch, by_compose, change):
    def rebuilt(layer, argument="", setting=""):
        config = {"Env": [setting], "Labels": {} if by_compose else {node_image.REVISION_LABEL: "a" * 40}}
        client = SimpleNamespace(api=SimpleNamespace(history=lambda _: [{"CreatedBy": argument, "Created": layer}]))
        image = Image({"Id": layer, "RootFS": {"Layers": [layer]}, "Config": config}, client)
        return build_digests([node_image.subject("lock:dev", image, tmp_path if by_compose else None)])

    monkeypatch.chdir(make(tmp_path, "1.0"))
    monday = rebuilt("1")
    if change in ("commit", "uncommitted"):
        (tmp_path / "chaos/load.yaml").write_text("changed")
    if change == "commit":
        git(tmp_path, "commit", "-qam", "Change")
    tuesday = rebuilt("2", **({change: "SYNC=1"} if change in ("argument", "setting") else {}))
    assert (monday[0] in tuesday) is (change is None)


@pytest.mark.parametrize(
    ("reported", "version"), [("ovsdb 3.1", "3.1"), ("ovsdb", None), ("ovsdb-server 3.1", "ovsdb-server 3.1")]
)
def test_a_version_loses_the_name_of_its_program_only_as_a_whole_word(reported, version):
    assert tested_code._without_name(reported, "ovsdb") == version
