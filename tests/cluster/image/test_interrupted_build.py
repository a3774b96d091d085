from __future__ import annotations

import os
import subprocess

import pytest

from cluster.places.docker import image_build
from tests.patience import until

#: Like the real program, it waits for a worker, which must get the signal too, and cleans up afterwards.
MMDEBSTRAP = """#!/bin/sh
trap : TERM
sh -c 'touch "$0"; exec sleep 600' "$1"
rm "$1"
"""


def test_an_interrupted_mmdebstrap_cleans_up(tmp_path, monkeypatch):
    (tmp_path / "mmdebstrap").write_text(MMDEBSTRAP)
    (tmp_path / "mmdebstrap").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    mount, wait = tmp_path / "mount", subprocess.Popen.wait

    def interrupted(*_):
        monkeypatch.setattr(subprocess.Popen, "wait", wait)
        until(mount.exists, "the mount")
        raise KeyboardInterrupt

    monkeypatch.setattr(subprocess.Popen, "wait", interrupted)
    with pytest.raises(KeyboardInterrupt):
        image_build._mmdebstrap(str(mount))
    assert not mount.exists()
