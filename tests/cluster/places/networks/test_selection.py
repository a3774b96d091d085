"""Which network there is where users may make no namespaces: tried in one that forbids them."""

from __future__ import annotations

import subprocess

from tests import ordinary_user

FORBIDDEN = """
echo 0 >/proc/sys/user/max_user_namespaces
exec setpriv --ambient-caps=-all --inh-caps=-all "$@"
"""
PROGRAM = """
from cluster.places.base import PlaceError
from cluster.places.networks.selection import NAMES, choose
for wanted in (None, *NAMES):
    try:
        print(choose(wanted).describe())
    except PlaceError as problem:
        print(problem)
"""


def test_proxies_take_over_and_say_what_to_set() -> None:
    become, script = ordinary_user.python()[:-1], ordinary_user.python()[-1]
    inside = ("unshare", "--user", "--map-current-user", "--keep-caps", "sh", "-euc", FORBIDDEN, "sh")
    command = [*become, *inside, script, "-c", PROGRAM]
    done = subprocess.run(command, capture_output=True, text=True, cwd="/", check=False)
    why = "unprivileged user namespaces are disabled: sysctl -w user.max_user_namespaces=10000 as root, or run as root"
    proxies = "proxies: links are cut by proxies between ports of this machine"
    assert done.stdout.splitlines() == [
        f"{proxies}, because namespaces are unavailable: {why}",
        f"namespaces are unavailable: {why}",
        proxies,
    ], done.stderr
