"""Generates the nft and iptables rules that cut links, for IPv4 and IPv6.

Rules.

1. A cut from A to B drops A's packets at B, so to A it looks like network loss. A rule at A would make A's kernel
   return errors to the sender.
2. All rules are in a dedicated table (nft) or chains (iptables), named after the run where several runs may share a
   machine. The blocks are replaced as a whole, in one kernel transaction. No other rule on the host is read or changed.
3. A two-way cut drops every packet. A one-way cut from A to B must keep TCP data flowing from B to A, so A's empty ACKs
   and SYN-ACKs pass, while its data, SYN, FIN and RST are dropped. Dropping everything would stall both directions and
   rule out the asymmetric partitions that break protocols. IPv6 neighbour discovery passes for the same reason; ARP is
   not IP and is unaffected. A cut may be limited to connections to one port, whichever side opened them.
4. Probes measure one direction, so replies to them always pass. Probes use source ports outside every host's ephemeral
   range (`probe_ports`).
5. With nft, a random fraction of an address's packets can be dropped. Probes are exempt, so that the evidence for other
   faults does not depend on chance.
6. With nft, each block has a timeout and expires unless renewed. iptables has no timeouts, so the caller must remove
   expired blocks.
7. TCP doubles its pauses, so a connection may stay silent for as long again as it was cut. A *prompt* cut answers each
   dropped data segment with "host unreachable", at which the sender undoes its last doubling (RFC 6069). The connection
   stays open, and resumes within 0.2 s of the healing. New connections still hang, and only SO_ERROR shows the answer.
   This needs nft, IPv4, and a network namespace with PROMPT_SYSCTLS. Anywhere else the cut is an ordinary one.
8. On a host that has other services, only packets from or to the service's ports are dropped (`Blocked.only_ports`).

Limits. Under a one-way cut, B's new connection to a dead A hangs instead of being refused, because A's RST is dropped.
With iptables, a packet with 1 to 3 bytes of data passes a one-way cut, because u32 reads four bytes at a time.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from itertools import product
from typing import Any, NamedTuple, Protocol, runtime_checkable

#: Probe source ports, above Linux's default ephemeral range (32768-60999).
PROBE_PORTS = range(61_000, 62_000)
#: The fallback if a host's ephemeral range overlaps those: rarely used privileged ports.
ROOTS_PROBE_PORTS = range(700, 1000)

#: Where nodes listen.
NODE_PORT = 7420

#: Marks the link proxies' own connections, which must not be redirected to them again.
PROXY_MARK = 0xFE

#: Lifts the rate limit from ICMP errors, for rule 7. A real host must keep its limit.
PROMPT_SYSCTLS = {"net.ipv4.icmp_ratemask": "0"}

#: The denominator of loss rates.
WHOLE = 10_000

#: The name prefix of the table or chains.
TABLE = "fencepost"


def probe_ports(given: Iterable[tuple[int, int]]) -> range:
    """Return the source ports for connectivity probes, which must differ from every host's ephemeral ports.

    `given` lists each host's ephemeral port range as (first, last), inclusive.
    """
    meets = any(first < PROBE_PORTS.stop and PROBE_PORTS.start <= last for first, last in given)
    return ROOTS_PROBE_PORTS if meets else PROBE_PORTS


@dataclass(frozen=True, slots=True)
class Blocked:
    """The source addresses that one host blocks.

    `lost` drops all packets. `mute` drops new connections and data (a one-way cut). `lost_at` and `mute_at` do the same
    for (address, port). `away` lists clients, which have no filter of their own, so their traffic with the node's port
    is dropped in both directions. `thinned` holds (address, loss rate out of `WHOLE`) for independent random loss.
    `backends` have no filter either. All their packets are dropped except those to the node's port, so the node loses
    its database while a load balancer still reaches it. `prompt` has the other ends of the host's prompt cuts.
    With `only_ports`, all of this applies only to TCP and UDP packets from or to one of them.
    """

    lost: frozenset[str] = field(default_factory=frozenset)
    mute: frozenset[str] = field(default_factory=frozenset)
    away: frozenset[str] = field(default_factory=frozenset)
    lost_at: frozenset[tuple[str, int]] = field(default_factory=frozenset)
    mute_at: frozenset[tuple[str, int]] = field(default_factory=frozenset)
    thinned: frozenset[tuple[str, int]] = field(default_factory=frozenset)
    backends: frozenset[str] = field(default_factory=frozenset)
    prompt: frozenset[str] = field(default_factory=frozenset)
    only_ports: frozenset[int] = field(default_factory=frozenset)

    def __bool__(self) -> bool:
        return any(asdict(self).values())

    def plain(self) -> dict[str, list[Any]]:
        """Return a JSON-compatible form; `of` is the inverse."""
        return {kind: sorted(map(_listed, who)) for kind, who in asdict(self).items()}

    @staticmethod
    def of(plain: Mapping[str, Sequence[Any]]) -> Blocked:
        parts = {kind: frozenset(map(_unlisted, who)) for kind, who in plain.items()}
        return Blocked(**{name.name: parts.get(name.name, frozenset()) for name in fields(Blocked)})


def _listed(who: object) -> Any:
    return list(who) if isinstance(who, tuple) else who


def _unlisted(who: object) -> Any:
    return tuple(who) if isinstance(who, list) else who


class Step(NamedTuple):
    """A packet filter command and its standard input. If it is `optional`, its failure is ignored."""

    argv: Sequence[str]
    text: str = ""
    optional: bool = False


class Filter(Protocol):
    name: str

    def install(self) -> Sequence[Step]:
        """Return idempotent steps that install the rules with nothing blocked."""

    def replace(self, blocked: Blocked, seconds: float | None) -> Sequence[Step]:
        """Return the commands that replace all current blocks with `blocked`.

        The blocks expire after `seconds`. If that is None, they last until they are replaced.
        """

    def redirect(self, proxies: Mapping[str, int]) -> Sequence[Step]:
        """Redirect new TCP connections to each IPv4 address to a loopback port, except those of probes and proxies.
        `remove` does not undo it: use it only in a network namespace that ends with the run."""

    def redirect_queries(self, servers: Mapping[str, int]) -> Sequence[Step]:
        """Redirect DNS queries over UDP to each IPv4 address to a loopback port, ahead of Docker's own rule and except
        those with PROXY_MARK. `remove` does not undo it either."""

    def remove(self) -> Sequence[Step]:
        """Return steps that remove all rules. They also succeed if nothing was installed."""


@runtime_checkable
class SupportsPacketLoss(Protocol):
    """A packet filter that can drop a random fraction of packets (`Blocked.thinned`)."""

    def count_lost(self) -> Step:
        """Return the command whose output `lost` parses."""

    def lost(self, listing: str, address: str) -> int:
        """Return the number of packets from `address` dropped at random since the rules were installed."""


class Nft:
    """The packet filter implemented with nftables.

    Needs Linux 5.16 and nft 1.0.2 to see whether a TCP packet carries data. `run` names the table, `node_port` is where
    the node listens. Without `prompt`, every cut is an ordinary one.
    """

    name = "nft"

    def __init__(
        self, run: str = "", node_port: int = NODE_PORT, probes: range = PROBE_PORTS, *, prompt: bool = False
    ) -> None:
        self._table = f"{TABLE}_{run}" if run else TABLE
        self._node_port = node_port
        self._probes = f"{probes[0]}-{probes[-1]}"
        self._prompt = prompt

    def install(self) -> Sequence[Step]:
        steps = [Step(("nft", "-f", "-"), self._empty() + _nft_table(self._table, self._node_port, self._probes))]
        if self._prompt:  # a kernel may lack `reject`
            steps.append(Step(("nft", "-f", "-"), _nft_prompt(self._table, self._probes), optional=True))
        return steps

    def replace(self, blocked: Blocked, seconds: float | None) -> Sequence[Step]:
        lines = [*self._loss_rules(blocked.thinned), *self._sparing_rules(blocked.only_ports)]
        lasts = "" if seconds is None else f" timeout {round(seconds * 1000)}ms"
        sets = {**asdict(blocked), "thinned": {address for address, _ in blocked.thinned}}
        del sets["only_ports"]
        for kind, who in sets.items():
            by_family = _by_family(one if isinstance(one, str) else f"{one[0]} . {one[1]}" for one in who)
            for family, members in zip(("4", "6"), by_family, strict=True):
                name = f"inet {self._table} {kind}{family}"
                lines.append(f"flush set {name}")
                if members:
                    elements = ", ".join(f"{member}{lasts}" for member in members)
                    lines.append(f"add element {name} {{ {elements} }}")
        return [Step(("nft", "-f", "-"), "\n".join(lines) + "\n")]

    def _sparing_rules(self, ports: frozenset[int]) -> Iterator[str]:
        """Yield the nft rules of rule 8. Their `accept` ends only this table, so the host's firewall still applies."""
        chain = f"inet {self._table} spare"
        yield f"flush chain {chain}"
        if listed := ", ".join(map(str, sorted(ports))):
            for end in ("sport", "dport"):
                yield f"add rule {chain} meta l4proto {{ tcp, udp }} th {end} {{ {listed} }} return"
            yield f"add rule {chain} accept"

    def _loss_rules(self, thinned: Iterable[tuple[str, int]]) -> Iterator[str]:
        """Yield the nft rules that drop packets at random.

        `thinned` has (source address, loss rate out of `WHOLE`). These rules have no timeouts; packets reach them only
        while their address is in an nft set, whose entries expire. Drops are counted in named counters, which keep
        their values when the rules are replaced.
        """
        chain = f"inet {self._table} thin"
        yield f"flush chain {chain}"
        yield f"add rule {chain} tcp sport {self._probes} return"
        for address, share in sorted(thinned):
            yield f"add counter inet {self._table} {_counter(address)}"
            source = f"{'ip6' if ':' in address else 'ip'} saddr {address}"
            drawn = f"numgen random mod {WHOLE} < {share} " if share < WHOLE else ""
            yield f"add rule {chain} {source} {drawn}counter name {_counter(address)} drop"

    def redirect(self, proxies: Mapping[str, int]) -> Sequence[Step]:
        rules = [
            "type nat hook output priority -100",
            f"meta mark {PROXY_MARK} accept",
            f"tcp sport {self._probes} accept",
            *(f"ip daddr {address} meta l4proto tcp redirect to :{port}" for address, port in proxies.items()),
        ]
        nat = f"table ip {self._table} {{ chain output {{ {'; '.join(rules)}; }}; }}\n"
        # What a proxy passes to its own node carries the peer's address, and must not be thinned a second time.
        spared = f"insert rule inet {self._table} input iif lo ip saddr @thinned4 accept\n"
        return [Step(("nft", "-f", "-"), nat + spared)]

    def redirect_queries(self, servers: Mapping[str, int]) -> Sequence[Step]:
        rules = [
            "type nat hook output priority -110",
            f"meta mark {PROXY_MARK} accept",
            *(f"ip daddr {address} udp dport 53 redirect to :{port}" for address, port in servers.items()),
        ]
        return [Step(("nft", "-f", "-"), f"table ip {self._table} {{ chain queries {{ {'; '.join(rules)}; }}; }}\n")]

    def count_lost(self) -> Step:
        return Step(("nft", "-j", "list", "counters", "table", "inet", self._table))

    def lost(self, listing: str, address: str) -> int:
        counters = [one["counter"] for one in json.loads(listing)["nftables"] if "counter" in one]
        return sum(int(one["packets"]) for one in counters if one["name"] == _counter(address))

    def remove(self) -> Sequence[Step]:
        return [Step(("nft", "-f", "-"), self._empty())]

    def _empty(self) -> str:
        """Return a script that deletes the table. It adds the table first, since deleting a missing one is an error."""
        return f"table inet {self._table}\ndelete table inet {self._table}\n"


def _counter(address: str) -> str:
    return "lost_" + address.replace(".", "_").replace(":", "_")


def _nft_table(name: str, node_port: int, probes: str) -> str:
    # @ih is the TCP payload, so that rule does not match packets without one.
    return f"""\
table inet {name} {{
  set lost4 {{ type ipv4_addr; flags timeout; }}
  set lost6 {{ type ipv6_addr; flags timeout; }}
  set mute4 {{ type ipv4_addr; flags timeout; }}
  set mute6 {{ type ipv6_addr; flags timeout; }}
  set away4 {{ type ipv4_addr; flags timeout; }}
  set away6 {{ type ipv6_addr; flags timeout; }}
  set lost_at4 {{ type ipv4_addr . inet_service; flags timeout; }}
  set lost_at6 {{ type ipv6_addr . inet_service; flags timeout; }}
  set mute_at4 {{ type ipv4_addr . inet_service; flags timeout; }}
  set mute_at6 {{ type ipv6_addr . inet_service; flags timeout; }}
  set thinned4 {{ type ipv4_addr; flags timeout; }}
  set thinned6 {{ type ipv6_addr; flags timeout; }}
  set backends4 {{ type ipv4_addr; flags timeout; }}
  set backends6 {{ type ipv6_addr; flags timeout; }}
  set prompt4 {{ type ipv4_addr; flags timeout; }}
  set prompt6 {{ type ipv6_addr; flags timeout; }}
  chain backend {{
    tcp dport {node_port} return
    meta l4proto {{ tcp, udp }} drop
  }}
  chain spare {{
  }}
  chain thin {{
  }}
  chain mute {{
    icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} return
    meta l4proto != tcp drop
    tcp flags & (syn | ack) == syn drop
    tcp flags & (fin | rst) != 0 drop
    @ih,0,8 >= 0 drop
  }}
  chain ports {{
    ip saddr . th dport @lost_at4 drop
    ip saddr . th sport @lost_at4 drop
    ip6 saddr . th dport @lost_at6 drop
    ip6 saddr . th sport @lost_at6 drop
    ip saddr . th dport @mute_at4 jump mute
    ip saddr . th sport @mute_at4 jump mute
    ip6 saddr . th dport @mute_at6 jump mute
    ip6 saddr . th sport @mute_at6 jump mute
  }}
  chain input {{
    type filter hook input priority -300; policy accept;
    tcp dport {probes} accept
    jump spare
    ip saddr @lost4 drop
    ip6 saddr @lost6 drop
    ip saddr @mute4 jump mute
    ip6 saddr @mute6 jump mute
    ip saddr @away4 tcp dport {node_port} drop
    ip6 saddr @away6 tcp dport {node_port} drop
    ip saddr @backends4 jump backend
    ip6 saddr @backends6 jump backend
    meta l4proto {{ tcp, udp }} jump ports
    ip saddr @thinned4 jump thin
    ip6 saddr @thinned6 jump thin
  }}
  chain output {{
    type filter hook output priority -300; policy accept;
    ip daddr @away4 tcp sport {node_port} drop
    ip6 daddr @away6 tcp sport {node_port} drop
  }}
}}
"""


def _nft_prompt(name: str, probes: str) -> str:
    """Return the rules that answer the data which a prompt cut drops, and that let those answers through the cut."""
    answer = "tcp flags & (syn | rst) == 0 @ih,0,8 >= 0 reject with icmp type host-unreachable"
    return f"""\
table inet {name} {{
  chain prompt {{
    type filter hook input priority -301; policy accept;
    tcp dport {probes} accept
    ip saddr @prompt4 ip saddr @lost4 {answer}
    ip saddr @prompt4 ip saddr @mute4 {answer}
  }}
}}
insert rule inet {name} input ip saddr @prompt4 icmp type destination-unreachable icmp code host-unreachable accept
"""


class Iptables:
    """The packet filter implemented with iptables, for hosts without a working nft.

    `legacy` selects iptables-legacy, which needs no nftables support in the kernel. `run` names the chains, and
    `node_port` is where the node listens.
    """

    def __init__(
        self, run: str = "", node_port: int = NODE_PORT, probes: range = PROBE_PORTS, *, legacy: bool = False
    ) -> None:
        self.name = "iptables-legacy" if legacy else "iptables"
        self._suffix = "-legacy" if legacy else ""
        self._probes = f"{probes[0]}:{probes[-1]}"
        self._chains = _Chains(f"{TABLE}-{run}".upper() if run else TABLE.upper(), node_port, probes)

    def install(self) -> Sequence[Step]:
        steps = list(self.replace(Blocked(), 0))
        for tool, optional in self._tools():
            # Delete before inserting: a duplicate jump would survive `remove`.
            for hook, chain in self._chains.hooks:
                steps.append(Step((tool, "-w", "-D", hook, "-j", chain), optional=True))
                steps.append(Step((tool, "-w", "-I", hook, "1", "-j", chain), optional=optional))
        return steps

    def replace(self, blocked: Blocked, seconds: float | None) -> Sequence[Step]:
        return [
            Step((f"{tool}-restore", "-w", "--noflush"), self._chains.filled(payload, blocked, family), optional)
            for family, ((tool, optional), payload) in enumerate(zip(self._tools(), _U32_PAYLOAD, strict=True))
        ]

    def remove(self) -> Sequence[Step]:
        return [
            Step((tool, "-w", *arguments), optional=True)
            for tool, _ in self._tools()
            for arguments in (
                *(("-D", hook, "-j", chain) for hook, chain in self._chains.hooks),
                *((action, chain) for action in ("-F", "-X") for chain in self._chains.names),
            )
        ]

    def redirect(self, proxies: Mapping[str, int]) -> Sequence[Step]:
        match = f"-p tcp ! --sport {self._probes} -m mark ! --mark {PROXY_MARK}"
        rules = "".join(f"-A OUTPUT -d {to} {match} -j REDIRECT --to-ports {port}\n" for to, port in proxies.items())
        return [Step((f"iptables{self._suffix}-restore", "-w", "--noflush"), f"*nat\n{rules}COMMIT\n")]

    def redirect_queries(self, servers: Mapping[str, int]) -> Sequence[Step]:
        match = f"-p udp --dport 53 -m mark ! --mark {PROXY_MARK}"
        rules = "".join(f"-I OUTPUT -d {to} {match} -j REDIRECT --to-ports {port}\n" for to, port in servers.items())
        return [Step((f"iptables{self._suffix}-restore", "-w", "--noflush"), f"*nat\n{rules}COMMIT\n")]

    def _tools(self) -> tuple[tuple[str, bool], tuple[str, bool]]:
        """Return (tool, optional) for IPv4 and for IPv6, which a host may lack."""
        return (f"iptables{self._suffix}", False), (f"ip6tables{self._suffix}", True)


#: u32 expressions for IPv4 and IPv6 that skip the headers and match four bytes of TCP payload.
_U32_PAYLOAD = ("0>>22&0x3C@12>>26&0x3C@0>>24=0:255", "52>>26&0x3C@40>>24=0:255")

#: The ICMP types of neighbour discovery, for IPv4 and IPv6.
_DISCOVERY = ((), (135, 136))


class _Chains:
    def __init__(self, name: str, node_port: int, probes: range) -> None:
        self._node_port = node_port
        self._probes = f"{probes[0]}:{probes[-1]}"
        self.names = self._input, self._away, self._mute = name, f"{name}-AWAY", f"{name}-MUTE"
        self.hooks = (("INPUT", self._input), ("OUTPUT", self._away))

    def filled(self, payload: str, blocked: Blocked, family: int) -> str:
        """Return an atomic iptables-restore script that blocks `blocked`; declaring a chain flushes it.

        `family` is 0 for IPv4, 1 for IPv6. `payload` is the u32 expression that matches TCP packets with data.
        """
        lost, mute, away = (_by_family(who)[family] for who in (blocked.lost, blocked.mute, blocked.away))
        backends = _by_family(blocked.backends)[family]
        lines = [
            "*filter",
            *(f":{chain} - [0:0]" for chain in self.names),
            *(f"-A {self._mute} -p ipv6-icmp --icmpv6-type {kind} -j RETURN" for kind in _DISCOVERY[family]),
            f"-A {self._mute} ! -p tcp -j DROP",
            f"-A {self._mute} -p tcp --tcp-flags SYN,ACK SYN -j DROP",
            f"-A {self._mute} -p tcp --tcp-flags FIN FIN -j DROP",
            f"-A {self._mute} -p tcp --tcp-flags RST RST -j DROP",
            f'-A {self._mute} -p tcp -m u32 --u32 "{payload}" -j DROP',
            f"-A {self._input} -p tcp --dport {self._probes} -j RETURN",
            *(f"-A {self._input} {packets} -j DROP" for packets in _from(lost, blocked.only_ports, family)),
            *(f"-A {self._input} {packets} -j {self._mute}" for packets in _from(mute, blocked.only_ports, family)),
            *(f"-A {self._input} -s {address} -p tcp --dport {self._node_port} -j DROP" for address in away),
            *(f"-A {self._away} -d {address} -p tcp --sport {self._node_port} -j DROP" for address in away),
            *(f"-A {self._input} -s {address} -p tcp ! --dport {self._node_port} -j DROP" for address in backends),
            *(f"-A {self._input} -s {address} -p udp -j DROP" for address in backends),
            *(f"-A {self._input} {packets} -j DROP" for packets in _of_ports(blocked.lost_at, family)),
            *(f"-A {self._input} {packets} -j {self._mute}" for packets in _of_ports(blocked.mute_at, family)),
            "COMMIT",
        ]
        return "\n".join(lines) + "\n"


def _from(addresses: Iterable[str], only_ports: frozenset[int], family: int) -> Iterable[str]:
    """Return the iptables matches for packets from these addresses, by rule 8."""
    if only_ports:
        return _of_ports(product(addresses, only_ports), family)
    return (f"-s {address}" for address in addresses)


def _of_ports(ports: Iterable[tuple[str, int]], family: int) -> Iterator[str]:
    """Yield the iptables matches for packets from or to these ports."""
    for address, port in sorted(ports):
        if (":" in address) == bool(family):
            yield from (f"-s {address} -p {p} --{end} {port}" for p in ("tcp", "udp") for end in ("dport", "sport"))


def _by_family(addresses: Iterable[str]) -> tuple[list[str], list[str]]:
    listed = sorted(addresses)
    return [one for one in listed if ":" not in one], [one for one in listed if ":" in one]


def filters(
    run: str = "", node_port: int = NODE_PORT, probes: range = PROBE_PORTS, *, prompt: bool = False
) -> tuple[Filter, ...]:
    """Return the filters in order of preference."""
    given = run, node_port, probes
    return Nft(*given, prompt=prompt), Iptables(*given), Iptables(*given, legacy=True)


FILTERS = filters()
