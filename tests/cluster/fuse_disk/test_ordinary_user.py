"""Faulty disks without root: servers that refuse to run as root find their files their own."""

from __future__ import annotations

import subprocess

import pytest

from cluster.places import fuse_mount
from cluster.systems.postgresql import PostgreSQL
from cluster.systems.server import missing
from tests import ordinary_user
from tests.cluster.fuse_disk import postgresql_disk
from tests.needed import needs

pytestmark = [pytest.mark.live, pytest.mark.slow]


@pytest.mark.timeout(600)  # a busy machine takes minutes for the thousand files of a database
@needs(fuse_mount.unsupported(hosts=True) or missing(PostgreSQL()))
def test_postgresql_outlives_a_full_disk_and_a_loss_of_what_it_had_not_synced() -> None:
    with ordinary_user.folder() as folder:
        command = [*ordinary_user.with_fuse(), *ordinary_user.python(), postgresql_disk.__file__, str(folder)]
        done = subprocess.run(command, capture_output=True, text=True, cwd=folder, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    owner, full, again, after = done.stdout.splitlines()
    assert owner == "owned by us drwx------"
    assert "No space left on device" in full
    assert (again, after) == ("room again", "t")
