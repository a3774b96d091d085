"""A prompt cut keeps a real TCP connection from backing off, and delivers nothing."""

import json
import os
import subprocess
import sys

import pytest

from cluster.places.agents.packet_filter import PROMPT_SYSCTLS, Nft
from cluster.places.agents.partition_rules import Cuts
from cluster.places.base import Link
from cluster.systems.base import MAIN_PORT, Address
from nemesis.faults.cut_tracker import CutLinks
from tests.needed import needs

HOSTS = {"a": "127.0.0.2", "b": "127.0.0.3"}
AB, BA = Link("a", "b"), Link("b", "a")

#: Sends a byte into the cut, and prints TCP's backoff after three retransmissions, and what has arrived.
_SEND = f"""
import json, select, socket, subprocess, sys, time
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
for name, value in {PROMPT_SYSCTLS!r}.items():
    open("/proc/sys/" + name.replace(".", "/"), "w").write(value)
server = socket.create_server(({HOSTS["b"]!r}, 7420))
sender = socket.create_connection(server.getsockname(), source_address=({HOSTS["a"]!r}, 0))
receiver, _ = server.accept()
for argv, text, _ in json.loads(sys.argv[1]):
    subprocess.run(argv, input=text.encode(), check=True)
sender.send(b"x")
while (info := sender.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 8))[2] < 3:
    time.sleep(0.02)
print(json.dumps([info[4], len(select.select([receiver], [], [], 0)[0])]))
"""


class Place(Cuts):
    def __init__(self):
        super().__init__()
        for name, host in HOSTS.items():
            self.add(name, {MAIN_PORT: Address(host, 7420)})

    def set_prompt(self, links):
        self.prompt = frozenset(links)

    async def set_cuts(self, links):
        self.set_links(links)


@needs(None if os.geteuid() == 0 else "only root may make networks")
@pytest.mark.parametrize(("links", "prompt"), [({AB, BA}, False), ({AB, BA}, True), ({AB}, True)])
async def test_only_an_ordinary_cut_makes_tcp_back_off(links, prompt):
    place = Place()
    await CutLinks(place).add("f", frozenset(links), None, prompt=prompt)
    filters = {name: Nft(name, prompt=True) for name in HOSTS}
    steps = [
        step for name, nft in filters.items() for step in (*nft.install(), *nft.replace(place.blocked_at(name), 60))
    ]
    command = ["unshare", "--net", sys.executable, "-c", _SEND, json.dumps(steps)]
    backoff, arrived = json.loads(subprocess.check_output(command, timeout=60))  # noqa: ASYNC221
    assert (backoff <= 1, arrived) == (prompt, 0)


async def test_a_link_is_prompt_only_if_all_its_cuts_are():
    place = Place()
    cuts = CutLinks(place)
    await cuts.add("prompt", frozenset({AB, BA}), None, prompt=True)
    await cuts.add("ordinary", frozenset({AB, BA}), None)
    assert not place.blocked_at("a").prompt
    await cuts.drop("ordinary")
    assert place.blocked_at("a").prompt == {HOSTS["b"]}
    await cuts.drop("prompt")
    assert not place.blocked_at("a")
