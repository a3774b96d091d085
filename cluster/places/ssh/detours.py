"""Decides from the service's own traffic whether it got round a cut between hosts.

Problem. A cut drops *direct* packets: those from a peer's addresses, on the service's ports. Probes are direct, but the
service may reach its peers through NAT, a relay or a tunnel. Other traffic proves no detour by itself, since monitors
use the service's ports, and the hosts have other services. Nor does silence: some nodes never talk to each other.

Rules. A *stranger* is an address of none of the run's hosts.

1. A link has a detour if, during the cut, one end got requests for the service from a stranger, and the other end got
   replies from the same stranger (a relay) or from a service port of any (NAT). This machine sends requests anyway, so
   it counts as a relay only from a service port, or for two nodes that never talked directly.
2. Otherwise the cut holds if the service has used one of its links directly, at any time of the run.
3. Otherwise it holds only if nothing could have carried the service's traffic: no stranger's requests, and no data
   between the hosts on other TCP ports.

Limit. A tunnel on another port that carries only a part of the traffic cannot be told from another service.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from cluster.places.fault_values import Link
from cluster.places.ssh.traffic import Flow


@dataclass(frozen=True, slots=True)
class Traffic:
    """The flows that reached each node's host in the run and during a cut. `owners` has the node of each address."""

    in_run: Mapping[str, Collection[Flow]]
    in_cut: Mapping[str, Collection[Flow]]
    owners: Mapping[str, str]
    harness: Collection[str]
    service_ports: Collection[int]

    def detour(self, links: Collection[Link]) -> str | None:
        """Return why the cut of these links is not proved, with a remedy; None if it holds."""
        both_ways = sorted({*links, *(link.reverse for link in links)})
        for link in both_ways:
            if relay := min(self._relays(link), default=None):
                return (
                    f"the service's traffic got round the cut: {link.source} had replies from {relay}, while"
                    f" {link.target} had requests from outside the cluster; let the nodes use their hosts' addresses"
                )
        if any(map(self._is_direct, both_ways)):
            return None
        other = min((route for link in both_ways for route in self._other_routes(link.target)), default=None)
        return other and f"none of the service's packets met the cut, and they may have got round it: {other}"

    def _is_direct(self, link: Link) -> bool:
        requests = (flow for flow in self.in_run[link.target] if flow.is_request and flow.port in self.service_ports)
        return any(self.owners.get(flow.source) == link.source for flow in requests)

    def _of_strangers(self, node: str) -> list[Flow]:
        return [flow for flow in self.in_cut[node] if flow.has_data and flow.source not in self.owners]

    def _callers(self, node: str) -> set[str]:
        return {flow.source for flow in self._of_strangers(node) if flow.is_request and flow.port in self.service_ports}

    def _relays(self, link: Link) -> Iterator[str]:
        callers = self._callers(link.target)
        unexpected = callers.difference(self.harness)
        suspects = unexpected if self._is_direct(link) or self._is_direct(link.reverse) else callers
        for reply in (flow for flow in self._of_strangers(link.source) if not flow.is_request):
            if reply.source in suspects or (reply.port in self.service_ports and callers):
                yield f"port {reply.port} of {reply.source}"

    def _other_routes(self, node: str) -> Iterator[str]:
        for caller in self._callers(node).difference(self.harness):
            yield f"{node} had requests from {caller}; if that is a peer, make it its `node_address`"
        for flow in self.in_cut[node]:
            peer = self.owners.get(flow.source, node)
            if peer != node and flow.has_data and flow.port not in self.service_ports:
                yield f"{peer} reached {node} on port {flow.port}; if the service uses it, add it to `port_numbers`"
