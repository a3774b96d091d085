"""What must be equal on the machines that share a test."""

import pytest
import yaml

from cluster.code_identity import Subject
from fencepost.atomic_files import write_json
from fencepost.run_folder import RunFolder
from fencepost.runs.provenance.containers import IMAGE_ID
from fencepost.runs.provenance.tested_code import fingerprint
from fencepost.scenario.replay_code_lookup import stored_compose_file


def machine(path, adapter="a", version="1.0", wheel="b", pulled="c", built="d", sync="on"):
    parts = (
        Subject("file", "lock.py", sha256=adapter * 64),
        Subject("package", "redis", version=version, sha256=wheel * 64),
        Subject("image", "api", sha256=built * 64),
    )
    services = {"db": {IMAGE_ID: pulled, "environment": {"SYNC": sync}}, "api": {IMAGE_ID: built, "build": {}}}
    (file := stored_compose_file(folder := RunFolder(path))).parent.mkdir(parents=True)
    file.write_text(yaml.safe_dump({"services": services}))
    write_json(folder.versions, {"components": [one.to_dict() for one in parts]})
    return fingerprint(folder)


@pytest.mark.parametrize(
    ("change", "names"),
    [
        ({"adapter": "f"}, {"lock.py"}),
        ({"version": "2.0"}, {"redis"}),
        ({"pulled": "f"}, {"db.image-id"}),
        ({"sync": "off"}, {"db.environment.SYNC"}),
        ({"wheel": "f", "built": "f"}, set()),
    ],
)
def test_other_code_or_settings_differ_but_another_build_does_not(change, names, tmp_path):
    assert {name for name, _ in machine(tmp_path / "a") ^ machine(tmp_path / "b", **change)} == names
