"""Audits of artefacts that are not Python packages."""

import json

import pytest

from tests.docker_engine import engine
from tests.fencepost.clusters import team


def statement(folder):
    return json.loads((folder / "statement.json").read_text())


@pytest.mark.slow
@pytest.mark.containers
def test_an_audit_runs_the_image_that_it_names(tmp_path):
    image = team.redis_image()
    previous = {"name": image.replace(":scratch", ":absent"), "command": ["--protected-mode", "no", "--save", ""]}
    (tmp_path / "s.yaml").write_text(
        f"library: redis-py\nimage: {json.dumps(previous)}\ntime_limit: 3s\n{team.WORKLOAD}"
    )
    assert team.fencepost(tmp_path, "audit", "s.yaml", "--suite-only", "--subject", image, "--out", "a")[0] == 0
    stated = statement(tmp_path / "a")
    assert engine().images.get(image).id == f"sha256:{stated['subject'][0]['digest']['sha256']}"
    assert (stated["predicate"]["result"], stated["predicate"]["subjectTied"]) == ("WARNED", True), "it has no faults"
    assert team.fencepost(tmp_path, "audit", "verify", "a", "--subject", image)[0] == 0
