"""An engine whose containers' users are others on this machine (`userns-remap`): nodes write to their folders all the
same. A second engine, in namespaces of its own. As root only."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.fencepost.other_engines import SCENARIO
from tests.fencepost.started import finish, start
from tests.own_engine import own_engine


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="namespaces of an engine need root")
def test_nodes_run_where_users_are_remapped(tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(SCENARIO)
    with own_engine(remapped=True) as own:
        assert "name=userns" in own.client().info()["SecurityOptions"]
        run = start("run", "s.yaml", cwd=tmp_path, env={"DOCKER_HOST": own.host}, within=own.inside([]))
        code, stdout, stderr = finish(run)
    assert code == 0, (stdout, stderr)
