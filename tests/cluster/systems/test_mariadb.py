"""Several MariaDB servers share a machine."""

import os
import subprocess

import pytest

from cluster.systems.mariadb import START, MariaDB
from cluster.systems.server import shell
from tests.needed import needs
from tests.patience import PATIENCE_S
from tests.ports import free_ports


@pytest.mark.live
@pytest.mark.slow
@needs(None if MariaDB().installed() else "there is no mariadbd: see tests/needs")
def test_a_starting_server_leaves_the_temporary_tables_of_another_alone(tmp_path):
    foreign = tmp_path / "#sql-temptable-1.txt"
    foreign.touch()
    (data := tmp_path / "data").mkdir()
    command = shell(START, data, "127.0.0.1", *free_ports(1), MariaDB.program).argv
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert any("ready for connections" in line for line in server.stderr)
        finally:
            server.kill()
            server.wait(PATIENCE_S)
    assert foreign.exists()
