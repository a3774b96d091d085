"""`fencepost doctor`: reports what this machine supports, how to enable the rest, and which scenarios cannot run.

Checks try the real operation where that leaves no trace, such as adding rules in a temporary network namespace or
writing to a child process's memory. The machine's own configuration is never changed.
"""

from __future__ import annotations

import ctypes.util
import os
import platform
import resource
import shlex
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.text import Text

import workloads
from checker.grouping import grouped
from cluster import systems
from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.optional_dependencies import install_command
from cluster.places import fuse_mount
from cluster.places.agents.packet_filter import Blocked, Iptables, Nft, Step
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build
from cluster.places.docker.compose import node_disks
from cluster.places.docker.compose import project as compose_project
from cluster.places.networks import privileges
from cluster.places.networks.selection import PROXIES, Choice
from cluster.places.processes import faketime, vdso_clock
from cluster.places.ssh import preflight
from cluster.places.ssh.host_config import Host
from cluster.systems.server import Server, missing
from fencepost import scenario as scenarios
from fencepost.basics.terminal_escaping import indented
from fencepost.commands.maintenance import machine_capabilities
from fencepost.runs.provenance import stored_secrets
from fencepost.scenario import ScenarioError

#: Each check normally answers at once. A hung engine or tool must not hang the doctor.
TRIAL_BUDGET_S = 10.0

#: Five nodes with all their links and clients need far fewer open files.
FILES_WANTED = 4_096

#: Audits and findings are recognized by these files.
_OUTPUT_MARKERS = ("statement.json", "finding.json")
OUTPUT_DEPTH_MAX, SECRETS_SHOWN_MAX = 3, 20

#: The names of the check for one SSH host, and of the check that replaces them if none can be examined.
HOST_CHECK, HOSTS_CHECK = "host", "hosts"
HOST_CHECKS = (HOST_CHECK, HOSTS_CHECK)


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check.

    `says` is what was observed, `use` what the feature is needed for, and `remedy` how to enable it.
    """

    name: str
    ok: bool
    says: str
    use: str
    remedy: str = ""


@dataclass(frozen=True, slots=True)
class Report:
    checks: Sequence[Check]
    #: Shipped scenarios that can't run here, and why.
    unable: dict[str, str]
    scenarios: int
    #: For each usable place, the unavailable faults and the reasons.
    impossible: dict[str, dict[str, str]]
    #: The unusable places, with the failed checks that they require.
    closed: dict[str, tuple[str, ...]]

    def able(self, place: str | None) -> bool:
        """Return whether the given place and all examined hosts can run nodes."""
        return place not in self.closed and not any(check.name in HOST_CHECKS and not check.ok for check in self.checks)

    def to_dict(self) -> dict[str, Any]:
        checks = [
            {"name": check.name, "ok": check.ok, "says": check.says, "use": check.use}
            | ({} if check.ok else {"remedy": check.remedy})
            for check in self.checks
        ]
        scenarios = {"shipped": self.scenarios, "unable": self.unable}
        return {
            "checks": checks,
            "places": {"impossible": {place: list(lacking) for place, lacking in self.closed.items()}},
            "faults": {"impossible": self.impossible},
            "scenarios": scenarios,
        }

    def print_on(self, console: Console) -> None:
        def row(label: str, text: str | Text) -> None:
            console.print(Text.assemble((f"{label:<13}", "bold"), text), soft_wrap=True)

        for check in self.checks:
            sign, style = ("yes", "green") if check.ok else ("no", "yellow")
            line = Text.assemble((f"{sign:<5}", style), check.says)
            if not check.ok:
                # Keep the remedy off the last line of a multi-line message, which is a command to copy.
                line.append("\n" if "\n" in check.says else " ")
                line.append(f"({check.use}; {check.remedy})", "dim")
            row(check.name, line)
        for place, lacking in self.closed.items():
            row("places", f"no node can run at {place}: see the failed check of {' and '.join(lacking)}")
        for place, faults in self.impossible.items():
            lacks = (f"not {', '.join(names)} ({why})" for why, names in grouped(faults, faults.get).items())
            row("faults", f"at {place}: {'; '.join(lacks) or 'all are supported'}")
        if not self.unable:
            row("scenarios", f"{self.scenarios} of the shipped scenarios were checked, and can run here")
        for name, why in self.unable.items():
            row("scenarios", f"{name} can't run here: {why}")


def examine(hosts: Sequence[Host] = (), *, accept_new_host_keys: bool = False, store: Path = Path("store")) -> Report:
    """Run all checks on this machine, on the given SSH hosts, and on the output of earlier runs."""
    checks = [look() for look in CHECKS]
    if outputs := _outputs(store):
        checks.append(_secrets(outputs))
    if hosts:
        checks += _hosts(hosts, accept_new_host_keys)
    unable: dict[str, str] = {}
    files = sorted((Path(workloads.__file__).parent / "scenarios").glob("*.yaml"))
    for path in files:
        if (why := _why_cannot_run(path, checks)) is not None:
            unable[path.stem] = why
    failed = [check.name for check in checks if not check.ok]
    return Report(
        checks,
        unable,
        len(files),
        machine_capabilities.unsupported_faults(failed),
        machine_capabilities.unusable_places(failed),
    )


def _why_cannot_run(path: Path, checks: Sequence[Check]) -> str | None:
    try:
        scenario = scenarios.load(path)
    except ScenarioError as problem:
        return str(problem)
    lacking = machine_capabilities.failed_requirements(scenario, [check.name for check in checks if not check.ok])
    reasons: list[str | None] = [f"{check.name}: {check.says}" for check in checks if check.name in lacking]
    if scenario.place == "local":
        system = systems.create(scenario.system, None, scenario.server_version)
        reasons.append(missing(system))
        if privileges.unsupported():
            reasons.append(Choice(PROXIES).refusal(system, scenario.nodes))
    return "; ".join(filter(None, reasons)) or None


# ---- the checks


def _python() -> Check:
    return Check("python", True, f"{platform.python_version()} on {platform.machine()}, {platform.release()}", "")


def _files() -> Check:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    enough = hard == resource.RLIM_INFINITY or hard >= FILES_WANTED
    detail = "no limit" if hard == resource.RLIM_INFINITY else f"up to {hard}"
    return Check("open files", enough, detail, "needed for large local clusters", f"ulimit -Hn {FILES_WANTED} or more")


def _docker() -> Check:
    use = "needed for --place docker"
    try:
        client = docker_engine.connect()
        with docker_engine.explained("the engine did not report its version"):
            info = client.info()
    except PlaceError as problem:
        return Check("docker", False, str(problem), use, "install and start Docker; see above")
    version, system = info.get("ServerVersion", "?"), info.get("OperatingSystem", "?")
    return Check("docker", True, f"engine {version} on {system}", use)


def _image() -> Check:
    use = "needed for --place docker"
    try:
        client = docker_engine.connect()
        name = image_build.name()
        if docker_engine.has_image(client, name):
            return Check("image", True, f"{name} is built", use)
        bases = image_build.bases(client)
    except PlaceError as problem:
        return Check("image", False, str(problem), use, "install and start Docker")
    if bases:
        return Check("image", True, f"not built yet; can be built on {bases[0]}", use)
    return Check("image", True, "not built yet; the first run builds it, with or without a registry", use)


def _mmdebstrap() -> Check:
    found = shutil.which("mmdebstrap")
    use, remedy = "needed to run Debian's servers, such as etcd, in Docker", "apt-get install mmdebstrap"
    return Check("mmdebstrap", found is not None, found or "not installed", use, remedy)


def _root() -> Check:
    root = os.geteuid() == 0
    detail = "root" if root else f"user {os.geteuid()}"
    return Check(
        "root", root, detail, "no fault needs it, but only root's faulty disks see sync(2) and syncfs(2)", "use sudo"
    )


def _namespaces() -> Check:
    use = "needed to give each local node its own address; without them, nodes connect through proxies"
    if problem := privileges.unsupported():
        detail, _, remedy = problem.rpartition(": ")
        return Check("namespaces", False, detail, use, remedy)
    return Check("namespaces", True, "each node can have its own host and address", use)


def _nft() -> Check:
    check = _in_namespace(
        [*Nft().install(), *Nft().replace(Blocked(frozenset({"192.0.2.1"}), frozenset({"2001:db8::1"})), 1.0)]
    )
    use, remedy = "needed for namespaces", "apt-get install nftables; Linux 5.16 or newer"
    return Check("nft", check is None, check or "supports rules with timeouts and payload matching", use, remedy)


def _iptables() -> Check:
    filter_ = Iptables()
    problem = _in_namespace([*filter_.install(), *filter_.replace(Blocked(mute=frozenset({"192.0.2.1"})), 1.0)])
    return Check(
        "iptables",
        problem is None,
        problem or "supports u32 matching",
        "needed for partitions in Docker if the kernel lacks nftables",
        "apt-get install iptables",
    )


def _netem() -> Check:
    """Check for netem, for information only: many kernels lack it, so no fault depends on it."""
    problem = _in_namespace([Step(("tc", "qdisc", "add", "dev", "lo", "root", "netem", "delay", "1ms"))])
    use = "not needed: proxies delay, throttle, duplicate, reorder and corrupt traffic, and nft drops packets"
    found = f"available, but {use}" if problem is None else problem.removeprefix("Error: ")
    return Check("netem", problem is None, found, use, "no action is needed")


def _memory() -> Check:
    """Check that a child process's memory is writable, which vDSO clock faults require."""
    use = "needed to skew a running process's clock"
    if not vdso_clock.supported():
        return Check(
            "proc mem", False, f"vDSO patching does not support {platform.machine()}", use, "use x86-64 or arm64"
        )
    if problem := vdso_clock.refusal():
        reason, _, remedy = problem.partition("; ")
        return Check("proc mem", False, reason, use, remedy or "use another kernel")
    return Check("proc mem", True, "a child process's memory is writable", use)


def _faketime() -> Check:
    use, remedy = "needed for wall clock faults if `proc mem` fails", install_command("libfaketime")
    if faketime.installed():
        version = metadata.version("libfaketime")
        if faketime.library() is None:
            return Check(
                "libfaketime", False, f"{version} from PyPI has no effect on Python here", use, "use x86-64 with glibc"
            )
        return Check("libfaketime", True, f"{version} from PyPI: supports clock jumps, but not drift", use)
    if any(Path("/usr/lib").glob("*/faketime/libfaketime.so.1")) or ctypes.util.find_library("faketime"):
        return Check(
            "libfaketime", False, "only the system's copy is installed, which breaks CPython's timed waits", use, remedy
        )
    return Check("libfaketime", False, "not installed", use, remedy)


def _fuse() -> Check:
    use = "needed for disk faults on third-party servers"
    if problem := fuse_mount.unsupported(hosts=True):
        detail, _, remedy = problem.partition(": ")
        return Check("fuse", False, detail, use, remedy)
    return Check("fuse", True, "data directories can be mounted", use)


def _volumes() -> Check:
    use = "needed for disk faults in a Compose project or an image"
    if problem := node_disks.machine_problem():
        detail, _, remedy = problem.partition("\n")[0].partition(": ")
        return Check("volumes", False, detail, use, remedy or "see the check of docker")
    return Check("volumes", True, "containers can use the faulty disk", use)


def _paramiko() -> Check:
    use = "needed for --place ssh"
    try:
        return Check("paramiko", True, metadata.version("paramiko"), use)
    except metadata.PackageNotFoundError:
        return Check("paramiko", False, "not installed", use, install_command("paramiko"))


def _servers() -> Check:
    """Check that each shipped server is installed, or is one that a run downloads."""
    states: dict[str, list[str]] = {"missing": [], "installed": [], "downloaded on first use": []}
    needed: list[str] = []
    for name in systems.names():
        if not isinstance(system := systems.create(name), Server):
            continue
        if system.missing() is not None:
            states["missing"].append(name)
            needed += system.packages
        else:
            states["downloaded on first use" if system.version_to_provide() else "installed"].append(name)
    says = "; ".join(f"{state}: {', '.join(names)}" for state, names in states.items() if names)
    remedy = f"apt-get install {' '.join(dict.fromkeys(needed))}"
    return Check("servers", not states["missing"], says, "needed to run the missing ones outside Docker", remedy)


def _hosts(hosts: Sequence[Host], accept_new: bool) -> list[Check]:
    """Return a check per host, or a single failed check if none can be examined."""
    use = "needed to run a node with --place ssh"
    try:
        looks = preflight.inspect_hosts(hosts, accept_new=accept_new)
    except PlaceError as problem:
        return [Check(HOSTS_CHECK, False, str(problem), use, "install paramiko")]
    checks = []
    for host, found in zip(hosts, looks, strict=True):
        if isinstance(found, str):
            checks.append(Check(HOST_CHECK, False, found, use, "`fencepost docs ssh` says what a host needs"))
        elif problems := preflight.unmet_requirements(host, found, root=True):
            checks.append(Check(HOST_CHECK, False, f"{host}: {preflight.describe(found)}", use, "; ".join(problems)))
        else:
            checks.append(Check(HOST_CHECK, True, f"{host}: {preflight.describe(found)}", use))
    return checks


CHECKS: Sequence[Callable[[], Check]] = (
    _python, _files, _docker, _image, _mmdebstrap, _root, _namespaces, _nft, _iptables, _netem, _memory, _faketime,
    _fuse, _volumes, _paramiko, _servers,
)  # fmt: skip


def _outputs(store: Path) -> list[Path]:
    """Return the store, and the audits and findings that lie up to OUTPUT_DEPTH_MAX below the current directory."""
    markers = (f"{'*/' * depth}{name}" for depth in range(1, OUTPUT_DEPTH_MAX + 1) for name in _OUTPUT_MARKERS)
    others = {file.parent for pattern in markers for file in Path().glob(pattern)}
    outside = sorted(path for path in others if not path.resolve().is_relative_to(store.resolve()))
    return [store, *outside] if store.is_dir() else outside


def _secrets(outputs: Sequence[Path]) -> Check:
    project = _register_project()
    search = stored_secrets.search(outputs)
    found = [f"{file} {why}" for file, why in search.found]
    if len(found) > SECRETS_SHOWN_MAX:
        found[SECRETS_SHOWN_MAX:] = [f"and {len(found) - SECRETS_SHOWN_MAX} more"]
    says = indented("\n".join(found)) or f"none found; {search.scope}{project}"
    remedy = f"delete them; {stored_secrets.ADVICE}"
    return Check("no secrets", not found, says, "needed to publish the output", remedy)


def _register_project() -> str:
    """Register the secrets of the Compose project in the current directory. Return a remark on it, if there is one."""
    names = (f"{stem}.{suffix}" for stem in ("compose", "docker-compose") for suffix in ("yaml", "yml"))
    if (file := next(filter(os.path.isfile, names), None)) is None:
        return ""
    try:
        compose_project.load(Deployment((os.path.abspath(file),)))
    except PlaceError:
        return f"; {file} could not be loaded, so its secrets may be unknown"
    return f"; the secrets of {file} are known"


def _in_namespace(steps: Sequence[Step]) -> str | None:
    """Run the steps in a temporary network namespace. Return the error message, or None on success."""
    unshare = shutil.which("unshare")
    if unshare is None:
        return "unshare is missing, so this cannot be checked without changing the machine's network"
    enter = [unshare, "--net"] if os.geteuid() == 0 else [unshare, "--user", "--map-root-user", "--net"]
    lines = []
    for step in steps:
        lines.append(f"{shlex.join(step.argv)} <<'END' {'|| true' if step.optional else '|| exit 1'}\n{step.text}END")
    try:
        done = subprocess.run(
            [*enter, "sh", "-c", "\n".join(lines)],
            capture_output=True,
            text=True,
            env={**os.environ, "PATH": privileges.tool_path()},
            timeout=TRIAL_BUDGET_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as problem:
        return str(problem)
    if done.returncode == 0:
        return None
    complaint = done.stderr.strip().splitlines()
    return complaint[-1] if complaint else f"exit code {done.returncode}"
