"""A cluster that a search has used, and that no longer serves, has an outage. That is no failure of the harness."""

import asyncio
import socket
from dataclasses import replace

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.runs.service_under_test import Service
from fencepost.runs.time_budgets import PhaseError
from fencepost.scenario import load
from tests.fencepost.typed import TINY


@pytest.mark.live
def test_only_a_period_on_used_nodes_starts_although_they_do_not_serve(tmp_path):
    (tmp_path / "s.yaml").write_text(TINY)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        servers = (f"127.0.0.1:{refusing.getsockname()[1]}",)
        case = replace(load(tmp_path / "s.yaml"), place="existing", servers=servers, ready_timeout_ns=10**7)
        period = replace(case, workload=replace(case.workload, kind="steady"))
        folder = RunFolder(tmp_path)
        owner = Service(period, folder)
        asyncio.run(Service(period, folder, owner).start_nodes())
        for service in (owner, Service(case, folder, owner)):
            with pytest.raises(PhaseError, match="did not become ready"):
                asyncio.run(service.start_nodes())
