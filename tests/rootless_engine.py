"""A Docker engine that an ordinary user runs, without root's rights, as `dockerd-rootless-setuptool.sh` sets it up."""

from __future__ import annotations

import contextlib
import json
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import docker
import psutil
from docker.errors import DockerException

from cluster.places.docker import image_build
from tests import ordinary_user
from tests.docker_engine import engine
from tests.own_engine import START_BUDGET_S, STOP_BUDGET_S
from tests.patience import until

#: Where docker.io has it, and docker-ce-rootless-extras.
SCRIPTS = ("/usr/share/docker.io/contrib/dockerd-rootless.sh", "/usr/bin/dockerd-rootless.sh")

#: What the machine lacks of a rootless engine's: user numbers for containers, and a device that all may open. Only the
#: engine sees them.
_PREPARED = """
set -e
cd "$1"; shift
echo nobody:200000:65536 >ids
touch /etc/subuid /etc/subgid
for file in /etc/subuid /etc/subgid; do mount --bind ids $file; done
mknod --mode 666 tun c 10 200
mount --bind tun /dev/net/tun
exec setpriv --reuid=nobody --regid=nogroup --clear-groups "$@"
"""


def missing() -> str | None:
    lacks = [name for name in ("rootlesskit", "slirp4netns", "newuidmap") if shutil.which(name) is None]
    lacks += [] if any(Path(script).exists() for script in SCRIPTS) else ["dockerd-rootless.sh"]
    return f"there is no {', '.join(lacks)}: see tests/needs" if lacks else None


@contextlib.contextmanager
def rootless_engine() -> Iterator[Path]:
    """Started, with the image loaded, and selected by a context in the folder, which is its user's home; nothing of it
    is left afterwards. Needs root, which becomes `nobody`."""
    image = engine().images.get(image_build.name())
    with ordinary_user.folder() as home:
        sockets = home / "run"
        sockets.mkdir()
        shutil.chown(sockets, "nobody")
        address = f"unix://{sockets}/docker.sock"
        variables = ["env", "-i", f"HOME={home}", f"XDG_RUNTIME_DIR={sockets}", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"]
        script = next(script for script in SCRIPTS if Path(script).exists())
        command = [*variables, "sh", script, f"--data-root={home}/data"]
        with (home / "engine.log").open("wb") as log:
            started = subprocess.Popen(
                ["unshare", "--mount", "--propagation", "private", "sh", "-c", _PREPARED, "sh", str(home), *command],
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:

            def answers() -> bool:
                assert started.poll() is None, (home / "engine.log").read_text()[-3000:]
                with contextlib.suppress(DockerException):
                    return bool(docker.DockerClient(address).ping())
                return False

            until(answers, "the engine is up", START_BUDGET_S)
            docker.DockerClient(address).images.load(b"".join(image.save(named=image_build.name())))
            _select(home, address)
            yield home
        finally:
            started.send_signal(signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                started.wait(STOP_BUDGET_S)
            until(lambda: not _killed(home), "all of the engine has ended", STOP_BUDGET_S)
            started.wait(STOP_BUDGET_S)


def _select(home: Path, address: str) -> None:
    become = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]  # who alone may read what it writes
    config = [*become, "docker", "--config", str(home / ".docker"), "context"]
    for words in (["create", "rootless", "--docker", f"host={address}"], ["use", "rootless"]):
        subprocess.run([*config, *words], check=True, capture_output=True)
    assert json.loads((home / ".docker" / "config.json").read_text())["currentContext"] == "rootless"


def _killed(home: Path) -> list[psutil.Process]:
    """The processes that were left, which were started with a path in the folder, or by such a one."""
    found: list[psutil.Process] = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            if any(str(home) in word for word in process.cmdline()):
                found += [process, *process.children(recursive=True)]
    for process in found:
        with contextlib.suppress(psutil.Error):
            process.kill()
    return found
