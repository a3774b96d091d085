"""A cut between hosts covers all of their addresses, and counts only if the service's traffic did not get round it."""

import ipaddress
import socket
import struct

import pytest

from cluster.address import MAIN_PORT, Address
from cluster.places.agents.packet_filter import PROBE_PORTS
from cluster.places.agents.partition_rules import Cuts
from cluster.places.base import Link, PortCut
from cluster.places.ssh.detours import Traffic
from cluster.places.ssh.traffic import Flow, flow_of

PORT, OTHER, EPHEMERAL = 8080, 9000, 40000
LINK = Link("a", "b")


def test_a_cut_covers_every_address_that_only_the_peer_has():
    cuts = Cuts()
    for number, name in enumerate("ab", 1):
        cuts.add(name, {MAIN_PORT: Address(f"192.0.2.{number}", PORT)})
        cuts.assigned[name] = frozenset({f"10.0.0.{number}", f"fd00::{number}", "172.17.0.1"})
    cuts.set_links([LINK])
    cuts.set_ports([PortCut(LINK, MAIN_PORT)])
    cuts.set_losses({LINK: 0.5})
    blocked, of_a = cuts.blocked_at("b"), {"192.0.2.1", "10.0.0.1", "fd00::1"}
    assert blocked.mute == dict(blocked.mute_at).keys() == dict(blocked.thinned).keys() == of_a
    cuts.set_links([LINK, LINK.reverse])
    assert cuts.blocked_at("b").lost == of_a


@pytest.mark.parametrize("source", ["192.0.2.1", "fd00::1"])
@pytest.mark.parametrize(
    ("protocol", "ports", "flags", "data", "flow"),
    [
        (socket.IPPROTO_TCP, (EPHEMERAL, PORT), 0x02, b"", (PORT, True, False)),
        (socket.IPPROTO_TCP, (1025, PORT), 0x10, b"x", (PORT, True, True)),
        (socket.IPPROTO_TCP, (PORT, 1025), 0x10, b"x", (PORT, False, True)),
        (socket.IPPROTO_TCP, (OTHER, EPHEMERAL), 0x10, b"x", (OTHER, False, True)),
        (socket.IPPROTO_TCP, (EPHEMERAL, PORT), 0x10, b"", None),
        (socket.IPPROTO_TCP, (PROBE_PORTS[0], PORT), 0x10, b"x", None),
        (socket.IPPROTO_TCP, (PORT, PROBE_PORTS[0]), 0x10, b"x", None),
        (socket.IPPROTO_UDP, (PORT, PORT), 0, b"", (PORT, True, True)),
        (socket.IPPROTO_UDP, (53, EPHEMERAL), 0, b"x", None),
    ],
)
def test_a_packet_gives_its_flow(source, protocol, ports, flags, data, flow):
    body, address = struct.pack("!HH8xBB6x", *ports, 0x50, flags) + data, ipaddress.ip_address(source)
    if address.version == 4:
        header = struct.pack("!BxH5xB2x4s4x", 0x45, 20 + len(body), protocol, address.packed)
    else:
        header = struct.pack("!B3xHBx16s16x", 0x60, len(body), protocol, address.packed)
    assert flow_of(header + body, {PORT}, PROBE_PORTS) == (flow and Flow(source, *flow))


def asks(source, port=PORT, has_data=True):
    return Flow(source, port, True, has_data)


def replies(source, port=PORT):
    return Flow(source, port, False, True)


#: What reached a and b during the cut, and whether it holds with direct traffic before it, and without.
ROUTES = {
    "silent nodes": ([asks("harness")], [asks("harness")], True, True),
    "handshakes that were dropped": ([], [asks("a", has_data=False), asks("monitor")], True, True),
    "a port check": ([], [asks("monitor", has_data=False), asks("a", OTHER, has_data=False)], True, True),
    "an outside database": ([replies("db", OTHER)], [asks("harness"), asks("db", OTHER)], True, True),
    "another cluster": ([replies("mirror")], [], True, True),
    "a monitor": ([asks("monitor")], [asks("monitor")], True, False),
    "a tunnel, or another service": ([], [asks("a", OTHER)], True, False),
    "only replies are direct": ([replies("b")], [asks("nat")], True, False),
    "only a third node is direct": ([], [asks("c"), asks("nat")], True, False),
    "a server on this machine": ([replies("harness", OTHER)], [asks("harness")], True, False),
    "the same for the other node": ([asks("harness")], [replies("harness", OTHER)], True, False),
    "replies that were dropped": ([replies("b")], [], True, True),
    "a relay": ([replies("relay", OTHER)], [asks("relay")], False, False),
    "NAT": ([replies("public-b")], [asks("public-a")], False, False),
}


@pytest.mark.parametrize("link", [LINK, LINK.reverse])
@pytest.mark.parametrize("route", ROUTES)
def test_the_service_s_traffic_decides_whether_a_cut_holds(route, link):
    at_a, at_b, *holds = ROUTES[route]

    def held(*before):
        in_run, owners = {"a": at_a, "b": [*at_b, *before]}, {name: name for name in "abc"}
        return Traffic(in_run, {"a": at_a, "b": at_b}, owners, {"harness"}, {PORT}).detour([link]) is None

    assert [held(asks("a")), held()] == holds
