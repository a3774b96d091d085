"""Apache ZooKeeper, an ensemble with one log. Locks are made of its sequential nodes, whose numbers are tokens."""

from __future__ import annotations

import asyncio
import re
import struct

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, shell

#: Sessions last from 2 to 20 ticks: so leases from 1 s on can be had. The limits are in ticks.
CONFIG = """\
tickTime=500
initLimit=20
syncLimit=5
dataDir={data}
clientPort={listen.port}
clientPortAddress={listen.host}
admin.enableServer=false
maxClientCnxns=0
quorumListenOnAllIPs=true
"""

#: The version of the protocol, a server's number, and a length that can't be.
NO_PEER = struct.pack(">qqi", -65536, 0, -1)

#: A node lives for a minute: what Java spends on optimising, and on collecting side by side, never pays.
SHORT_LIVED = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")

START = 'mkdir -p "$1"; printf %s "$2" >"$1/myid"; printf %s "$3" >"$1/zoo.cfg"; shift 3; exec "$@"'


class ZooKeeper(Server):
    name = "zookeeper"
    node_counts = NodeCounts(3)
    tells_addresses = True
    features = frozenset({Feature.PORTS, Feature.DATA, Feature.NO_WALL_CLOCK})
    ports = ("peer", "election")
    program = "java"
    classes = "/usr/share/java/zookeeper.jar"
    helpers = (classes,)
    packages = ("libzookeeper-java", "default-jre-headless")
    version_arguments = ("-cp", classes, "org.apache.zookeeper.version.VersionInfoMain")
    usual_port = 2181
    schemes = ("zookeeper", "zookeeper")
    hello = b"srvr"
    welcome = b"Mode: "
    tells_version = r"Zookeeper version: ([\d.]+)"
    memory = "-Xmx192m"

    def launch(self, node: NodeView) -> Launch:
        peer, election = node.ports["peer"], node.ports["election"]
        data = node.data / "zookeeper"
        config = CONFIG.format(data=data, listen=node.listen)
        elections = {**election.peers, node.id: election.advertise or election.listen}
        if node.peers:
            for name, address in {**peer.peers, node.id: peer.advertise or peer.listen}.items():
                config += f"server.{name.lstrip('n')}={address}:{elections[name].port}\n"
        command = [self.program, self.memory, *SHORT_LIVED, "-cp", self.classes]
        command += ["org.apache.zookeeper.server.quorum.QuorumPeerMain", str(data / "zoo.cfg")]
        return shell(START, data, node.id.lstrip("n"), config, *command)

    def take(self, program: str) -> None:
        """Its jar, beside those that it needs."""
        self.classes = program
        self.helpers = (program,)
        self.version_arguments = ("-cp", program, *self.version_arguments[2:])

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        answer = (await self.send_probe(address, timeout, self.hello)).decode()
        mode, log = re.search(r"^Mode: (\w+)", answer, re.M), re.search(r"^Zxid: 0x(\w+)", answer, re.M)
        if mode is None or log is None:
            raise NodeUnreachable(f"{address} gave no status: {answer[:200]}")
        # The upper half of a transaction's number is its leader's epoch.
        return NodeStatus("", 0, int(log[1], 16) >> 32, mode[1] != "follower", None)

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        """Neither port has an answer to what isn't said by a peer, but it hangs up."""
        try:
            async with asyncio.timeout(timeout):
                reader, writer = await asyncio.open_connection(address.host, address.port)
                writer.write(NO_PEER)
                await reader.read()
                writer.close()
        except OSError:
            return False
        return True
