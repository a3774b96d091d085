"""`try` blames the user only for servers of their own that do not come up."""

from dataclasses import replace
from unittest import mock

import pytest

from cluster.errors import PlaceError
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries import try_session
from fencepost.runs.time_budgets import NotReadyError, PhaseError
from fencepost.scenario import read


@pytest.mark.parametrize(
    ("system", "failure", "reported"),
    [
        ("mine:Server", NotReadyError, UserError),
        ("mine:Server", PhaseError, PlaceError),
        ("redis", NotReadyError, PlaceError),
    ],
)
async def test_a_server_that_exits_at_its_start(tmp_path, monkeypatch, system, failure, reported):
    (tmp_path / "s.yaml").write_text("library: redis-py\ntest: {}\n")
    scenario = replace(read(tmp_path / "s.yaml"), system=system)
    service = mock.AsyncMock(**{"start.side_effect": failure("n1 exited"), "close.return_value": []})
    monkeypatch.setattr(try_session, "Service", lambda *_: service)
    for step in ("adapters.environment", "record.write", "systems.create", "missing"):
        monkeypatch.setattr(f"{try_session.__name__}.{step}", lambda *_: None)
    with pytest.raises(reported, match="n1 exited"):
        async with try_session.open_session(scenario, RunFolder(tmp_path), print):
            pass
