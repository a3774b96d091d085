"""Packet-level delay, bandwidth limits, stalls and corruption, which affect every protocol and open connection.

`tc netem` is often unavailable. Instead, the bridge drops a shaped link's packets, and this process captures them at
the sender's bridge port and injects them at the receiver's when they are due. Both ports are in the event loop's
network namespace. Unshaped links cost nothing.

The kernel delivers packets as it would to a network card with offloading: up to 64 KB each, without a checksum. TCP
therefore does not detect a flipped bit, just as with corruption in a middlebox or in memory.
"""

from __future__ import annotations

import asyncio
import random
import socket
from collections import deque
from collections.abc import Mapping
from dataclasses import replace

from cluster.errors import PlaceError
from cluster.places.agents.network_agent import AgentError, run_steps
from cluster.places.agents.packet_filter import PROBE_PORTS, Step
from cluster.places.base import Link, LinkCounts, Shaping
from cluster.places.networks.virtual_hosts import Hosts, port_of
from cluster.places.proxies.shaping import PLAIN, QUEUE_BYTES_MAX

_TABLE = """\
table bridge shaped
delete table bridge shaped
table bridge shaped {
  set links { type ipv4_addr . ipv4_addr; }
  chain forward {
    type filter hook forward priority 0; policy accept;
    ip saddr . ip daddr @links drop
  }
}
"""

# Constants that Python lacks, from linux/if_packet.h, if_ether.h and virtio_net.h.
_SOL_PACKET, _VNET_HEADER, _IGNORE_OUTGOING = 263, 15, 23
_IP, _ALL = b"\x08\x00", 0x0003  # only ETH_P_ALL sockets see packets before the bridge does
_VNET_BYTES, _ETHERNET_BYTES, _TCP, _SYN = 10, 14, 6, 0x02
PACKET_BYTES_MAX = 65_536 + 64
#: The number of packets read before yielding to the event loop.
BATCH = 64


class PacketLinks:
    """The shaped links of one run. Raises PlaceError."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self._links: dict[Link, _ShapedLink] = {}
        self._taps: dict[str, _Tap] = {}

    async def shape(self, shapings: Mapping[Link, Shaping]) -> None:
        """Apply each link's delay, rate limit, stall or corruption, and restore all other links to normal."""
        # The packet filter handles loss, and `frames` handles duplication and reordering.
        wanted = {link: replace(shaping, loss=0.0, duplicate=0.0, reorder=0.0) for link, shaping in shapings.items()}
        wanted = {link: shaping for link, shaping in wanted.items() if shaping != PLAIN}
        if not wanted and not self._taps:
            return
        try:
            for link in wanted:
                if link not in self._links:
                    self._links[link] = _ShapedLink(link, port_of(self._hosts[link.target]))
            for source in {link.source for link in wanted} - self._taps.keys():
                self._taps[source] = _Tap(port_of(self._hosts[source]))
        except OSError as problem:
            raise PlaceError(f"cannot capture packets for shaping: {problem}") from problem
        for link, shaped in self._links.items():
            if link in wanted:
                shaped.shape(wanted[link])
                self._taps[link.source].links[socket.inet_aton(self._hosts[link.target].address)] = shaped
        await self._drop(wanted)
        for source, tap in tuple(self._taps.items()):
            tap.links = {to: shaped for to, shaped in tap.links.items() if shaped.link in wanted}
            if not tap.links:
                tap.close()
                del self._taps[source]
        for link, shaped in self._links.items():
            if link not in wanted:
                shaped.shape(PLAIN)

    async def _drop(self, links: Mapping[Link, Shaping]) -> None:
        """Make the bridge drop the original packets of these links, since this process forwards shaped copies."""
        pairs = [f"{self._hosts[link.source].address} . {self._hosts[link.target].address}" for link in links]
        elements = f"add element bridge shaped links {{ {', '.join(pairs)} }}\n" if pairs else ""
        try:
            await run_steps([Step(("nft", "-f", "-"), _TABLE + elements)])
        except AgentError as problem:
            raise PlaceError(f"links can't be shaped: {problem}") from problem

    def counts(self, link: Link) -> LinkCounts:
        return self._links[link].counts() if link in self._links else LinkCounts(0, 0, 0, 0, 0, 0)

    def close(self) -> None:
        for tap in self._taps.values():
            tap.close()
        for shaped in self._links.values():
            shaped.close()
        self._taps.clear()
        self._links.clear()


class _Tap:
    """Captures one host's outgoing packets. `links` maps destination addresses to shaped links."""

    def __init__(self, port: str) -> None:
        self.links: dict[bytes, _ShapedLink] = {}
        self._socket = _raw_socket(port, _ALL)
        self._socket.setsockopt(_SOL_PACKET, _IGNORE_OUTGOING, 1)
        asyncio.get_running_loop().add_reader(self._socket.fileno(), self._take)

    def _take(self) -> None:
        for _ in range(BATCH):
            try:
                packet = self._socket.recv(PACKET_BYTES_MAX)
            except OSError:  # none left
                return
            to = packet[_VNET_BYTES + _ETHERNET_BYTES + 16 : _VNET_BYTES + _ETHERNET_BYTES + 20]
            if packet[_VNET_BYTES + 12 : _VNET_BYTES + 14] == _IP and (link := self.links.get(to)) is not None:
                link.push(packet)

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._socket.fileno())
        self._socket.close()


class _ShapedLink:
    def __init__(self, link: Link, port: str) -> None:
        self.link = link
        self._socket = _raw_socket(port, 0)
        self._draws = random.Random(str(link))
        self._shaping = PLAIN
        self._queue: deque[tuple[float, bytes]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._line_free_at = self._last_due = 0.0
        self._queued_bytes = self._stuck_bytes = self._forwarded_bytes = self._corrupted = 0
        self._new: set[bytes] = set()  # connections opened after the stall began

    def shape(self, shaping: Shaping) -> None:
        """Change the shaping, and send the queued packets immediately."""
        if shaping == self._shaping:
            return
        if shaping.stall and not self._shaping.stall:
            self._new.clear()
        self._shaping, self._stuck_bytes = shaping, 0
        self._line_free_at = self._last_due = 0.0
        while self._queue:
            self._send(self._queue.popleft()[1])

    def push(self, packet: bytes) -> None:
        shaping, size = self._shaping, len(packet) - _VNET_BYTES - _ETHERNET_BYTES
        header, carried = _payload(packet)
        stalled = self._stalled(packet, header)
        if header and _is_probe_overhead(packet, header, carried):
            self._send(packet)
            return
        if stalled or (shaping.largest is not None and carried > shaping.largest):
            self._stuck_bytes += size  # dropped; the sender will retransmit it
            return
        if self._queued_bytes + size > QUEUE_BYTES_MAX and self._queue:
            return
        if shaping.corrupt and self._draws.random() < shaping.corrupt:
            packet = self._changed(packet, carried)
        now = leaves = asyncio.get_running_loop().time()
        if shaping.rate is not None:
            self._line_free_at = leaves = max(self._line_free_at, now) + size / shaping.rate
        low_ms, high_ms = shaping.delay_ms
        self._last_due = max(self._last_due, leaves + self._draws.uniform(low_ms, high_ms) / 1000)
        self._queue.append((self._last_due, packet))
        self._queued_bytes += size
        self._pass_on()

    def _pass_on(self) -> None:
        loop = asyncio.get_running_loop()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        while self._queue and self._queue[0][0] <= loop.time():
            self._send(self._queue.popleft()[1])
        if self._queue:
            self._timer = loop.call_at(self._queue[0][0], self._pass_on)

    def _send(self, packet: bytes) -> None:
        size = len(packet) - _VNET_BYTES - _ETHERNET_BYTES
        self._queued_bytes = max(0, self._queued_bytes - size)
        self._forwarded_bytes += size
        try:
            self._socket.send(packet)
        except OSError:  # the buffer is full: drop the packet, as a network would
            return

    def _stalled(self, packet: bytes, header: int) -> bool:
        """Return whether a stall fault blocks the packet. It blocks connections that were opened before it began."""
        if not self._shaping.stall or not header:
            return False
        ports = packet[header : header + 4]
        if packet[header + 13] & _SYN:
            self._new.add(ports)
        return ports not in self._new

    def _changed(self, packet: bytes, carried: int) -> bytes:
        """Return the packet with one payload bit flipped."""
        if not carried:
            return packet
        self._corrupted += 1
        changed = bytearray(packet)
        changed[len(packet) - 1 - self._draws.randrange(carried)] ^= 1 << self._draws.randrange(8)
        return bytes(changed)

    def counts(self) -> LinkCounts:
        return LinkCounts(self._forwarded_bytes, self._queued_bytes + self._stuck_bytes, 0, 0, self._corrupted, 0)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._socket.close()


def _payload(packet: bytes) -> tuple[int, int]:
    """Return the TCP header's offset and the payload size, or (0, 0) if the packet is not TCP."""
    network = _VNET_BYTES + _ETHERNET_BYTES
    if packet[network + 9] != _TCP:
        return 0, 0
    transport = network + (packet[network] & 0x0F) * 4
    return transport, len(packet) - transport - (packet[transport + 12] >> 4) * 4


def _is_probe_overhead(packet: bytes, header: int, carried: int) -> bool:
    """Return whether this is a probe's handshake or reply. These bypass shaping, so that a probe measures a single
    one-way trip."""
    source, target = (int.from_bytes(packet[at : at + 2], "big") for at in (header, header + 2))
    return target in PROBE_PORTS or (source in PROBE_PORTS and not carried)


def _raw_socket(port: str, protocol: int) -> socket.socket:
    """Open a packet socket on a bridge port. With protocol 0 it only sends."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        sock.setsockopt(_SOL_PACKET, _VNET_HEADER, 1)
        sock.setblocking(False)
        sock.bind((port, protocol))
    except BaseException:
        sock.close()
        raise
    return sock
