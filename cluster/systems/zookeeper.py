"""Apache ZooKeeper, a replicated ensemble. Locks use sequential znodes, whose numbers are fencing tokens."""

from __future__ import annotations

import re
import struct
from pathlib import Path
from types import MappingProxyType

from cluster.systems.base import Address, Feature, Launch, NodeCounts, NodeStatus, NodeUnreachable, NodeView
from cluster.systems.server import Server, hangs_up, program_here, shell

#: Sessions last from 2 to 20 ticks, so the shortest lease is 1 s. The limits are in ticks.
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

#: An invalid peer handshake: protocol version, server ID and a negative length.
NO_PEER = struct.pack(">qqi", -65536, 0, -1)

#: Nodes live for about a minute, too briefly for the optimizing compiler or a parallel collector to pay off.
SHORT_LIVED = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")

#: Otherwise each status probe adds a line to the log.
_QUIET_PROBES = "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.NIOServerCnxn=warn"

DEBIAN_JAR = "/usr/share/java/zookeeper.jar"

#: $4 is the jar. Debian's lists its dependencies in its manifest; an Apache distribution has them all in lib/.
#: To log at all, Debian's needs a logger, which its manifest omits, and Apache's needs the settings in conf/.
START = f"""
mkdir -p "$1"; printf %s "$2" >"$1/myid"; printf %s "$3" >"$1/zoo.cfg"
export CLASSPATH="$4:/usr/share/java/slf4j-simple.jar"
if [ "$4" != {DEBIAN_JAR} ]; then
  case "$4" in /usr/share/java/*) ;; *) CLASSPATH="$4:${{4%/*}}/*:${{4%/*}}/../conf" ;; esac
elif script=$(command -v zkServer.sh); then
  lib="$(dirname "$(readlink -f "$script")")/../lib"
  if ls "$lib"/zookeeper-[0-9]*.jar >/dev/null 2>&1; then CLASSPATH="$lib/*:$lib/../conf"; fi
fi
shift 4
exec "$@"
"""


class ZooKeeper(Server):
    name = "zookeeper"
    #: A session ends at the first tick after its timeout, and a tick may be half as long as the timeout.
    limits = MappingProxyType({"expiry_factor": 1.5, "session": "per-connection", "on_disconnect": "keeps"})
    node_counts = NodeCounts(3)
    tells_addresses = True
    features = frozenset({Feature.PORTS, Feature.DATA, Feature.NO_WALL_CLOCK})
    ports = ("peer", "election")
    program = "java"
    classes = DEBIAN_JAR
    helpers = (classes,)
    packages = ("libzookeeper-java", "default-jre-headless")
    version_arguments = ("-cp", classes, "org.apache.zookeeper.version.VersionInfoMain")
    usual_port = 2181
    schemes = ("zookeeper", "zookeeper")
    hello = b"srvr"
    welcome = b"Mode: "
    tells_version = r"Zookeeper version: ([\d.]+(?:-(?:alpha|beta|SNAPSHOT))?)"
    memory = "-Xmx192m"

    def launch(self, node: NodeView) -> Launch:
        peer, election = node.ports["peer"], node.ports["election"]
        data = node.data / "zookeeper"
        config = CONFIG.format(data=data, listen=node.listen)
        elections = {**election.peers, node.id: election.advertise or election.listen}
        if node.peers:
            for name, address in {**peer.peers, node.id: peer.advertise or peer.listen}.items():
                config += f"server.{name.lstrip('n')}={address}:{elections[name].port}\n"
        command = [self.program, self.memory, *SHORT_LIVED, _QUIET_PROBES, *self.options]
        command += ["org.apache.zookeeper.server.quorum.QuorumPeerMain", str(data / "zoo.cfg")]
        return shell(START, data, node.id.lstrip("n"), config, self.classes, *command)

    def helper(self, name: str) -> str:
        """Return the path of a helper program or jar, preferring an Apache distribution on PATH to Debian's package."""
        script = program_here("zkServer.sh") if name == DEBIAN_JAR else None
        jars = sorted(Path(script).resolve().parents[1].glob("lib/zookeeper-[0-9]*.jar")) if script else ()
        return str(jars[0]) if jars else name

    def version(self) -> str:
        jar = self.helper(self.classes)
        self.version_arguments = ("-cp", jar, *self.version_arguments[2:])
        return super().version()

    def found(self, version: str) -> str | None:
        return self.helper(self.classes) if super().found(version) else None

    def take(self, program: str) -> None:
        """Use this ZooKeeper jar. Its dependencies must be in its manifest or in the same directory."""
        self.classes = program
        self.helpers = (program,)

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        answer = (await self.send_probe(address, timeout, self.hello)).decode()
        mode, log = re.search(r"^Mode: (\w+)", answer, re.M), re.search(r"^Zxid: 0x(\w+)", answer, re.M)
        if mode is None or log is None:
            raise NodeUnreachable(f"{address} returned an invalid status: {answer[:200]}")
        # The upper half of a zxid is the leader's epoch.
        return NodeStatus("", 0, int(log[1], 16) >> 32, mode[1] != "follower", None)

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        return await hangs_up(address, timeout, NO_PEER)
