"""Polls of a running container cost no request, and still notice every change."""

from types import SimpleNamespace
from unittest import mock

from cluster.places.base import ProcessState
from cluster.places.docker import node_base


async def test_the_engine_is_asked_again_only_after_a_change_or_an_exit(tmp_path, monkeypatch):
    state = {"Running": True, "Paused": False, "Pid": 7}
    engine = SimpleNamespace(call=mock.AsyncMock(side_effect=lambda _, work, *arguments: work(*arguments)))
    containers = SimpleNamespace(engine=engine, inspect=mock.AsyncMock(return_value=state))
    container = SimpleNamespace(pause=lambda: state.update(Paused=True), unpause=lambda: state.update(Paused=False))
    monkeypatch.setattr(node_base, "is_visible", lambda *_: state["Running"])
    node = node_base.ContainerNode(containers, "n1", tmp_path, container)

    assert {await node.polled_state() for _ in range(50)} == {ProcessState.RUNNING}
    assert containers.inspect.await_count <= 2
    await node.pause()
    assert {await node.polled_state() for _ in range(2)} == {ProcessState.PAUSED}
    await node.resume()
    assert await node.polled_state() is ProcessState.RUNNING
    state["Running"] = False
    assert await node.polled_state() is ProcessState.DEAD
