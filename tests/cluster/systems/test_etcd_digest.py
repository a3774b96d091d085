"""The digest of a real etcd member depends on its keys, and on nothing else."""

from __future__ import annotations

import pytest

from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems.base import NodeUnreachable
from cluster.systems.credentials import Access
from cluster.systems.etcd import Etcd, request
from cluster.systems.server import missing
from tests.needed import needs
from tests.patience import PATIENCE_S


@needs(missing(Etcd()))
async def test_a_digest_survives_later_writes_a_compaction_and_a_login(tmp_path):
    system = Etcd()
    place = LocalPlace(system, ["n1"], tmp_path)
    await place.start()
    address = place.address("n1")

    async def post(path, **body):
        assert b" 200 OK" in await system.send_probe(address, PATIENCE_S, request(f"/v3/{path}", **body))

    async def put(value):
        await post("kv/put", key="lock", value=value)
        return await system.replica_state(address, PATIENCE_S)

    try:
        assert (await await_ready(place, ["n1"], PATIENCE_S)).complete
        first, second, third = [await put(value) for value in ("aaaa", "bbbb", "aaaa")]
        assert len({first.digest, second.digest, third.digest}) == 3
        await post("kv/compaction", revision=second.position, physical=True)
        assert await system.replica_state_at(address, second.position, PATIENCE_S) == second
        with pytest.raises(NodeUnreachable):
            await system.replica_state_at(address, first.position, PATIENCE_S)

        await post("auth/user/add", name="root", password="test-only")
        await post("auth/user/grant", user="root", role="root")
        await post("auth/enable")
        with pytest.raises(NodeUnreachable):
            await system.replica_state(address, PATIENCE_S)
        system.access = Access(password="test-only")
        assert await system.replica_state(address, PATIENCE_S) == third
    finally:
        await place.close()
