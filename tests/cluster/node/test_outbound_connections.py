"""What becomes of messages for a peer to which there is no connection yet."""

import asyncio

from cluster.node.messages import VoteRequest
from cluster.node.outbound_connections import PeerLink
from cluster.node.protocol import Hello, encode
from cluster.node.wire import framed
from tests.patience import PATIENCE_S, eventually
from tests.ports import free_ports

HELLO = Hello("n1", "lockd")
EARLY, IN_TIME = VoteRequest(1, 0, 0, True), VoteRequest(2, 0, 0, True)


async def test_a_message_waits_for_the_next_attempt_to_connect_and_no_longer():
    [port] = free_ports(1)
    link = PeerLink(HELLO, "n2", "127.0.0.1", port, None, lambda: None)
    link.send([EARLY])
    await eventually(lambda: not link._waiting, "an attempt has failed")
    accepted = asyncio.Queue()
    async with await asyncio.start_server(lambda *streams: accepted.put_nowait(streams), "127.0.0.1", port):
        assert not link.connected
        link.send([IN_TIME])
        expected = framed(encode(HELLO)) + framed(encode(IN_TIME))
        async with asyncio.timeout(PATIENCE_S):
            reader, writer = await accepted.get()
            assert await reader.readexactly(len(expected)) == expected
        writer.close()
        await link.close()
