"""Builds Fencepost's images, and their base if no registry is reachable.

The base is the first available of: one that the engine has, an official Python image that can be pulled, one that
mmdebstrap builds from Debian packages, and a copy of this machine's Python and tools. The copy comes last, because it
has no package manager. Images are tagged with a digest of their content, so each is built once.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import docker
import requests
from docker.errors import BuildError, DockerException

from cluster.container_spec import LOCKD_REPOSITORY
from cluster.errors import PlaceError
from cluster.image import content, host_root
from cluster.image.content import Target
from cluster.places.docker.engine import error_text, explained, has_image
from cluster.venvs import cache

BASE_REPOSITORY = "fencepost/base"

DEBIAN = "bookworm"
#: The Python version of that release.
DEBIAN_PYTHON = (3, 11)
PACKAGES = ("python3", "iproute2", "iptables", "nftables")

#: Making a base from packages takes about a minute; a mirror that doesn't answer must not take forever.
MMDEBSTRAP_BUDGET_S = 900.0
#: How long an interrupted mmdebstrap may take to unmount and delete its directory.
MMDEBSTRAP_STOP_BUDGET_S = 60.0
ERROR_LINES_MAX = 15

#: The package versions in an image, as JSON.
VERSIONS_LABEL = "fencepost.packages"

Notify = Callable[[str], object]


class Kind(NamedTuple):
    """One of Fencepost's own images."""

    repository: str
    purpose: str
    read: Callable[[], content.Content]


NODES = Kind(LOCKD_REPOSITORY, "lockd and the agents for network faults", content.read)
AGENTS = Kind("fencepost/agent", "the agents for network faults", content.of_agents)


def name(kind: Kind = NODES) -> str:
    """Return the image name for the current content, whether or not it was built."""
    return f"{kind.repository}:{kind.read().digest()}"


def ensure(client: docker.DockerClient, say: Notify, kind: Kind = NODES) -> str:
    """Build the image if it is missing, and return its name. `say` reports slow steps.
    Raises PlaceError."""
    image = name(kind)
    if not has_image(client, image):
        with _one_builder(image):
            if not has_image(client, image):
                say(f"building {image}, which runs {kind.purpose} (first use only)")
                return build(client, say, kind)
    return image


@contextlib.contextmanager
def _one_builder(image: str) -> Iterator[None]:
    """Hold a file lock on `image`, so that only one of several concurrent runs builds it."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # without a writable cache, each builds its own
            stack.enter_context(cache.locked(cache.cache_folder() / "images" / cache.key(image)))
        yield


def build(client: docker.DockerClient, say: Notify, kind: Kind = NODES, *, from_packages: bool = False) -> str:
    """Build the image and return its name. Raises PlaceError.

    With `from_packages`, only a base from Debian packages will do.
    """
    parts = kind.read()
    image = f"{kind.repository}:{parts.digest()}"
    base, python = _base(client, say, from_packages)
    say(f"building {image} on {base}")
    with tempfile.TemporaryDirectory(prefix="fencepost-image-") as folder:
        parts.write(Path(folder), Target(python, _machine(client)))
        try:
            client.images.build(
                path=folder,
                tag=image,
                buildargs={"BASE": base},
                labels={"fencepost.image": "lockd", "fencepost.base": base} if kind is NODES else {},
                rm=True,
                forcerm=True,
            )
        except BuildError as problem:
            log = [line for entry in problem.build_log for line in str(entry.get("stream", "")).splitlines() if line]
            tail = "\n".join(f"  {line}" for line in log[-ERROR_LINES_MAX:])
            raise PlaceError(f"the image could not be built: {problem.msg}\n{tail}") from problem
        except (DockerException, requests.RequestException) as problem:
            raise PlaceError(f"the image could not be built: {error_text(problem)}") from problem
    say(f"built {image}")
    return image


def outdated(client: docker.DockerClient) -> list[str]:
    """Return the names of images that were built from other content."""
    kinds = NODES, AGENTS
    with explained("images could not be listed"):
        images = [image for kind in kinds for image in client.images.list(name=kind.repository)]
    current = set(map(name, kinds))
    return sorted(tag for image in images if current.isdisjoint(image.tags) for tag in image.tags)


def bases(client: docker.DockerClient) -> list[str]:
    """Return the base images that the engine has, best first. Raises PlaceError."""
    return [base for base in (_official(), _from_packages()) if has_image(client, base)]


def tag_base(client: docker.DockerClient, tag: str, say: Notify) -> None:
    """Give a base image, which has Python, this tag unless the engine has it. Raises PlaceError."""
    if not has_image(client, tag):
        with explained(f"the image {tag} could not be made"):
            client.images.get(_base(client, say, from_packages=False)[0]).tag(tag)


def _base(client: docker.DockerClient, say: Notify, from_packages: bool) -> tuple[str, tuple[int, int]]:
    """Obtain a base image, and return its name and Python version."""
    if from_packages:
        return from_packages_only(client, say, PACKAGES), DEBIAN_PYTHON
    official, here = _official(), Target.here().python
    if present := bases(client):
        return present[0], here if present[0] == official else DEBIAN_PYTHON
    say(f"pulling {official}")
    try:
        client.images.pull(official)
    except (DockerException, requests.RequestException) as problem:
        say(f"{official} can't be pulled, so the base is built here ({error_text(problem)})")
    else:
        return official, here
    if shutil.which("mmdebstrap"):
        try:
            return from_packages_only(client, say, PACKAGES), DEBIAN_PYTHON
        except PlaceError as problem:  # it needs a mirror, and root or user namespaces
            say(str(problem))
    try:
        return _from_host(client, say), here
    except PlaceError as problem:
        raise PlaceError(f"there is no base image: {problem}. Let Docker pull {official}, or load it") from problem


def _from_host(client: docker.DockerClient, say: Notify) -> str:
    """Build an image of this machine's Python and tools if it is missing, and return its name. Raises PlaceError."""
    if sys.platform != "linux" or _machine(client) != Target.here().machine:
        raise PlaceError("this machine's programs cannot run in the engine's containers")
    tag = "host-" + hashlib.sha256(sys.version.encode() + Path(host_root.__file__).read_bytes()).hexdigest()[:8]
    base = f"{BASE_REPOSITORY}:{tag}"
    with _one_builder(base), tempfile.TemporaryDirectory(prefix="fencepost-base-") as folder:
        if not has_image(client, base):
            say(f"building {base} from this machine's Python and tools")
            host_root.write(archive := Path(folder, "base.tar"))
            changes = [f"ENV {variable}={shlex.quote(value)}" for variable, value in host_root.environment().items()]
            with explained("the base image could not be imported"):
                client.api.import_image_from_file(str(archive), repository=BASE_REPOSITORY, tag=tag, changes=changes)
    return base


def _machine(client: docker.DockerClient) -> str:
    with explained("the Docker engine did not report its architecture"):
        return content.machine_name(str(client.info()["Architecture"]))


def _official() -> str:
    here = Target.here().python
    return f"python:{here[0]}.{here[1]}-slim-{DEBIAN}"


def _from_packages(packages: Sequence[str] = PACKAGES, release: str = DEBIAN) -> str:
    return f"{BASE_REPOSITORY}:{release}-{hashlib.sha256(' '.join(packages).encode()).hexdigest()[:8]}"


def from_packages_only(client: docker.DockerClient, say: Notify, packages: Sequence[str], release: str = DEBIAN) -> str:
    """Build an image of these Debian packages if it is missing, and return its name.
    Raises PlaceError."""
    base = _from_packages(packages, release)
    with _one_builder(base):
        if not has_image(client, base):
            _import_packages(client, say, base, packages, release)
    return base


def _import_packages(
    client: docker.DockerClient, say: Notify, base: str, packages: Sequence[str], release: str
) -> None:
    if shutil.which("mmdebstrap") is None:
        raise PlaceError(f"an image of Debian's {', '.join(packages)} needs mmdebstrap: apt-get install mmdebstrap")
    say(f"building {base} from the Debian {release} packages {', '.join(packages)}; this takes about a minute")
    repository, _, tag = base.partition(":")
    with tempfile.TemporaryDirectory(prefix="fencepost-base-") as folder:
        archive = Path(folder) / "base.tar"
        _mmdebstrap("--variant=minbase", f"--include={','.join(packages)}", release, str(archive))
        with explained("the base image could not be imported"):
            told = json.dumps(_installed(archive, packages))
            changes = [f"LABEL {VERSIONS_LABEL}={shlex.quote(told)}"]
            client.api.import_image_from_file(str(archive), repository=repository, tag=tag, changes=changes)


def _mmdebstrap(*arguments: str) -> None:
    """Run mmdebstrap. Raises PlaceError.

    It has mounts, which SIGKILL would leave behind. If interrupted, it gets SIGTERM and the time to remove them.
    """
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = subprocess.Popen(
            ["mmdebstrap", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            cwd="/",
            start_new_session=True,
        )
        try:
            code = process.wait(MMDEBSTRAP_BUDGET_S)
        except subprocess.TimeoutExpired as problem:
            raise PlaceError(f"mmdebstrap did not finish within {MMDEBSTRAP_BUDGET_S:.0f} s") from problem
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(MMDEBSTRAP_STOP_BUDGET_S)
        if code != 0:
            log.seek(0)
            tail = "\n".join(f"  {line}" for line in log.read().splitlines()[-ERROR_LINES_MAX:])
            raise PlaceError(f"mmdebstrap failed:\n{tail}")


def _installed(archive: Path, packages: Sequence[str]) -> dict[str, str]:
    """Return the versions of these packages in a root file system archive."""
    with tarfile.open(archive) as files:
        listed = next((files.extractfile(file) for file in files if file.name.endswith("var/lib/dpkg/status")), None)
        entries = b"" if listed is None else listed.read()
    found = (dict(re.findall(r"^(Package|Version): (.*)$", entry, re.M)) for entry in entries.decode().split("\n\n"))
    versions = {entry.get("Package", ""): entry.get("Version", "") for entry in found}
    return {package: versions[package] for package in packages if package in versions}
