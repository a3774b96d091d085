"""Variants of etcd for the locks in `etcd_locks.py`."""

import re
import shlex
import sys
from pathlib import Path

from cluster.systems.base import Launch
from cluster.systems.etcd import Etcd

#: Deletes all keys through the node at the given address, as soon as that serves.
FORGET = """
import sys, time, urllib.request
for _ in range(200):
    try:
        urllib.request.urlopen(f"http://{sys.argv[1]}/v3/kv/deleterange", b'{"key": "AA==", "range_end": "AA=="}', 3)
        break
    except OSError:
        time.sleep(0.1)
"""


def on_restart(launch, node, script):
    """Return a launch that first runs a shell script, if the node has run before."""
    return Launch(["sh", "-c", f'if [ -d "$0/etcd" ]; then {script}\nfi; exec "$@"', str(node.data), *launch.argv])


class Slow(Etcd):
    """A correct cluster whose failover takes about 30 s, as Patroni's does by default."""

    def command(self, *arguments):
        return super().command(*arguments, "--heartbeat-interval", 100, "--election-timeout", 22000)


class Stuck(Etcd):
    """n2 hangs when it restarts. In a search it does so only in the first cluster, which stands for a rare race."""

    def launch(self, node):
        usual = super().launch(node)
        is_spared = re.search(r"/store/(?!test-).*/clusters/(?!1/)", str(node.data))
        return usual if node.id != "n2" or is_spared else on_restart(usual, node, "exec sleep 1000")


class Forgetful(Etcd):
    """All grants are lost when a node has restarted."""

    def launch(self, node):
        forget = shlex.join([sys.executable, "-S", "-c", FORGET, str(node.listen)])
        return on_restart(super().launch(node), node, f"{forget} &")


class Panicking(Etcd):
    """Every restart ends in a panic. The first one in the working directory has another message than the rest."""

    def launch(self, node):
        first = shlex.quote(str(Path.cwd() / "panicked"))
        messages = "failed to find database snapshot file", "tocommit($$) is out of range [lastIndex(7)]"
        script = 'sleep 0.5; if mkdir {} 2>&-; then echo "panic: {}"; else echo "panic: {}"; fi; exit 2'
        return on_restart(super().launch(node), node, script.format(first, *messages))
