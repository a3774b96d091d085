"""Observes which addresses and ports send packets to a host. The host's agent runs this, as root.

A packet socket sees packets before the filter does, whichever filter that is. Only their headers are used. The socket
is emptied at intervals, and the kernel discards what does not fit, so a busy host gives a sample at a bounded cost.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import math
import socket
import struct
import time
from collections.abc import Collection
from typing import NamedTuple

import psutil

READ_INTERVAL_S = 0.05
PACKETS_PER_READ_MAX = 256
#: Beyond this, the flow that has been silent for longest is forgotten.
FLOWS_MAX = 4096
#: The longest IP header, and a TCP header up to its flags.
_HEADER_BYTES = 74
_ETHERTYPES = (0x0800, 0x86DD)
_SYN = 0x02


class Flow(NamedTuple):
    """Packets from one address. The server's `port` is on this host if they are requests, and else at the `source`.

    A flow without data consists of handshakes.
    """

    source: str
    port: int
    is_request: bool
    has_data: bool


def own_addresses() -> list[str]:
    """Return this host's IP addresses, except those for loopback."""
    assigned = (one for interface in psutil.net_if_addrs().values() for one in interface)
    found = {one.address.partition("%")[0] for one in assigned if one.family in (socket.AF_INET, socket.AF_INET6)}
    return sorted(address for address in found if not ipaddress.ip_address(address).is_loopback)


def flow_of(packet: bytes, service_ports: Collection[int], probes: range) -> Flow | None:
    """Return the flow of an IP packet; None for a probe, a bare acknowledgement, or another service's datagram."""
    packet = packet.ljust(_HEADER_BYTES, b"\0")
    if packet[0] >> 4 == 6:
        source, protocol, start = socket.inet_ntop(socket.AF_INET6, packet[8:24]), packet[6], 40
        length = int.from_bytes(packet[4:6])
    elif int.from_bytes(packet[6:8]) & 0x1FFF:  # only the first fragment has ports
        return None
    else:
        source, protocol, start = socket.inet_ntop(socket.AF_INET, packet[12:16]), packet[9], 4 * (packet[0] & 15)
        length = int.from_bytes(packet[2:4]) - start
    from_port, to_port, offset, flags = struct.unpack_from("!HH8xBB", packet, start)
    if from_port in probes or to_port in probes:
        return None
    is_of_service = from_port in service_ports or to_port in service_ports
    # Another service's port is unknown, but lies below the ephemeral ones of its clients.
    is_request = to_port in service_ports if is_of_service else to_port < from_port
    port = to_port if is_request else from_port
    if protocol == socket.IPPROTO_UDP and is_of_service:
        return Flow(source, port, is_request, has_data=True)
    has_data = length > 4 * (offset >> 4)
    if protocol == socket.IPPROTO_TCP and (has_data or flags & _SYN):
        return Flow(source, port, is_request, has_data)
    return None


class TrafficWatch:
    """Records the flows that arrive from now on. `service_ports` may grow. Raises OSError."""

    def __init__(self, service_ports: Collection[int], probes: range) -> None:
        self._service_ports = service_ports
        self._probes = probes
        kind = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
        self._sockets = [socket.socket(socket.AF_PACKET, kind, socket.htons(one)) for one in _ETHERTYPES]
        self._seen_s: dict[Flow, float] = {}
        self._keep_reading()

    def flows(self, within_s: float = math.inf) -> list[Flow]:
        """Return the flows that have had a packet in the last `within_s` seconds."""
        self._read()
        now_s = time.monotonic()
        return [flow for flow, seen_s in self._seen_s.items() if now_s - seen_s <= within_s]

    def _keep_reading(self) -> None:
        asyncio.get_running_loop().call_later(READ_INTERVAL_S, self._keep_reading)
        self._read()

    def _read(self) -> None:
        for sock in self._sockets:
            with contextlib.suppress(BlockingIOError):
                for _ in range(PACKETS_PER_READ_MAX):
                    packet, (interface, _, recipient, *_) = sock.recvfrom(_HEADER_BYTES)
                    if interface != "lo" and recipient != socket.PACKET_OTHERHOST:
                        self._record(packet)

    def _record(self, packet: bytes) -> None:
        if (flow := flow_of(packet, self._service_ports, self._probes)) is None:
            return
        self._seen_s.pop(flow, None)
        self._seen_s[flow] = time.monotonic()
        if len(self._seen_s) > FLOWS_MAX:
            del self._seen_s[next(iter(self._seen_s))]
