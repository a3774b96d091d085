"""A kill counts only if it has reached the server."""

import sys

import pytest

from cluster.errors import PlaceError
from cluster.places.local import LocalPlace
from cluster.places.processes import node_process
from cluster.readiness import await_ready
from cluster.systems.server import Server, shell
from tests.patience import PATIENCE_S

LISTEN = "import socket, sys, time; s = socket.create_server((sys.argv[1], int(sys.argv[2]))); time.sleep(120)"


class Detached(Server):
    name, program = "detached", sys.executable
    script = 'setsid "$@" & wait'

    def launch(self, node):
        return shell(self.script, self.program, "-IS", "-c", LISTEN, node.listen.host, node.listen.port)


async def test_a_server_that_survives_its_kill_was_not_killed(tmp_path, monkeypatch):
    monkeypatch.setattr(node_process, "STOP_BUDGET_S", 0.1)
    place = LocalPlace(Detached(), ["n1"], tmp_path)
    await place.start()
    try:
        assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
        with pytest.raises(PlaceError, match="still accepts"):
            await place.kill_node("n1")
        await place.start_node("n1")
        assert await place.state("n1") == "running"
    finally:
        await place.close()


class Stubborn(Detached):
    script = """(trap '' TERM; exec "$@") & wait"""


async def test_a_stop_kills_a_server_that_outlasts_its_script(tmp_path, monkeypatch):
    monkeypatch.setattr(node_process, "STOP_BUDGET_S", 0.1)
    monkeypatch.setattr(node_process, "LAST_KILL_BUDGET_S", PATIENCE_S)
    place = LocalPlace(Stubborn(), ["n1"], tmp_path)
    await place.start()
    try:
        assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
        await place.stop_node("n1")
        assert await place.state("n1") == "dead"
    finally:
        await place.close()
