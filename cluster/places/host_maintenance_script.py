"""A standalone script for inspecting and cleaning up a host. Its source is piped to `python3 -`.

look PORT SUDO              print the host's properties as JSON; SUDO "no" forbids sudo
lay-out FOLDER RUN WHEEL    create the run directory; stdin has a one-line marker, then the wheel
turn PORT TOKEN [alone]     wait until no other run has the port's turn, and keep it while stdin has heartbeats
borrow RUN UNIT             stop a systemd service, and keep systemd from restarting it until the run's `end`
share RUN FOLDER USER       move the node's directory to where another user can reach it
program NAME ARGUMENT...    print the version and the digests of an installed program as JSON
files UNIT PATTERN...       print one digest of the files of a unit, which may be "", and of the patterns
compare NAME PATTERN...     print how the program's installation differs from the files on stdin; both are JSON
list FOLDER                 print the runs with leftover directories or processes as JSON
end RUN                     kill the run's processes, remove its rules, restore its unit; print the failures as JSON
pack FOLDER                 write the directory as a tar archive
clear RUN FOLDER            remove the run directory, and FOLDER if it is then empty; print the failures as JSON

Its version may differ from that of the run, so it relies only on naming conventions: processes have RUN_VARIABLE in
their environment; filter tables, chains and the systemd unit are named after the run; and the directory contains MARK.
It uses only the standard library.
"""

from __future__ import annotations

import contextlib
import errno
import getpass
import glob
import hashlib
import json
import os
import platform
import pwd
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import time
import zipfile
from collections.abc import Callable
from pathlib import Path

RUN_VARIABLE = "FENCEPOST_RUN"
MARK = "mark.json"
#: An agent's node port. Another login finds it here, since it does not know the directory with the MARK.
PORT_VARIABLE = "FENCEPOST_TURN"
#: Has the node directories of servers with a user of their own, who cannot enter the login's home.
SHARED = "/var/lib/fencepost"

#: A reboot empties this directory, and so ends a run's settings too.
DROP_IN = "/run/systemd/system/{unit}.d/zz-fencepost-{run}.conf"
WAS_ACTIVE = "# The unit was active before this run of Fencepost.\n"
#: Nothing but the run may end a fault, and a killed service must not reboot its host.
BORROWED = """\
[Unit]
StartLimitIntervalSec=0
FailureAction=none
SuccessAction=none
[Service]
Restart=no
RestartForceExitStatus=
WatchdogSec=0
"""
#: A plain stop would also stop the units that require this one.
STOP_ALONE = ("systemctl", "stop", "--job-mode=ignore-dependencies")
#: Above systemd's default timeout for a start or a stop.
UNIT_BUDGET_S = 100.0

#: What a running server writes into its installation.
OUTPUT = (".log", ".pid", ".lock", ".pyc")

KILL_BUDGET_S = 5.0
TOOL_BUDGET_S = 10.0
#: Java programs take seconds to start.
VERSION_BUDGET_S = 60.0

#: The lines that `turn` prints.
WAITING, TAKEN = "waiting", "taken"
#: A turn ends after this long without a heartbeat.
TURN_SILENCE_S = 60.0
#: A turn outlasts a dropped connection by this long, which covers a heartbeat and the attempts to reconnect.
TURN_GRACE_S = 15.0
#: In place of a heartbeat, this ends the turn at once.
RELEASE = b"."
TURN_POLL_S = 0.1


def look(port: int, may_sudo: bool) -> dict[str, object]:
    sudo, rights = root(may_sudo)
    return {
        "python": list(sys.version_info[:3]),
        "platform": sys.platform,
        "machine": platform.machine(),
        "release": platform.release(),
        "uid": os.getuid(),
        "home": os.path.expanduser("~"),
        "harness": os.environ.get("SSH_CONNECTION", "").split(" ")[0],
        "sudo": sudo,
        "rights": rights,
        "filters": [tool for tool in ("nft", "iptables", "iptables-legacy") if find(tool)],
        "memory": memory(sudo),
        "free": free(port),
        "ports": outgoing_ports(),
        "systemd": systemd(sudo, not rights),
    }


def root(may_sudo: bool) -> tuple[bool, str]:
    """Return whether to use sudo, and why root privileges are unavailable ("" if they are available)."""
    if os.getuid() == 0:
        return False, ""
    if not may_sudo:
        return False, "the user is not root, and sudo is disabled for this host"
    try:
        done = subprocess.run(["sudo", "-n", "true"], capture_output=True, timeout=TOOL_BUDGET_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as problem:
        return False, f"the user is not root, and sudo can't be used: {problem}"
    if done.returncode == 0:
        return True, ""
    stderr_lines = done.stderr.decode(errors="replace").strip().splitlines()
    return False, "the user is not root, and sudo asks for a password (" + (
        stderr_lines[-1] if stderr_lines else "?"
    ) + ")"


def find(tool: str) -> str | None:
    return shutil.which(tool, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin:/usr/local/sbin")


#: Rewrites a process's vDSO with the same bytes, as its tracer if it may be (0x4206 is PTRACE_SEIZE). A kernel may
#: forbid writes to code even where it allows writes to data.
REWRITE = """\
import ctypes, os, sys
own = '/proc/' + sys.argv[1]
at = int(next(line for line in open(own + '/maps') if '[vdso]' in line).split('-')[0], 16)
memory = os.open(own + '/mem', os.O_RDWR)
traces = ctypes.CDLL(None).ptrace(*map(ctypes.c_long, (0x4206, int(sys.argv[1]), 0, 0))) == 0
try:
    os.pwrite(memory, os.pread(memory, 8, at), at)
except OSError:
    if traces:
        sys.exit('this kernel lets not even a tracer write to code; boot it with proc_mem.force_override=ptrace')
    sys.exit('only a tracer may write to code, and ptrace is forbidden; allow it in seccomp, AppArmor or SELinux')
"""


def memory(sudo: bool) -> str:
    """Return why the code of another of the user's processes cannot be patched, or "" if it can."""
    child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert child.stdin is not None
    assert child.stdout is not None
    try:
        # Wait until it has started, since it may have no vDSO before.
        child.stdin.write(b"\n")
        child.stdin.flush()
        child.stdout.readline()
        begin = ["sudo", "-n"] if sudo else []
        probe = [*begin, sys.executable, "-c", REWRITE, str(child.pid)]
        done = subprocess.run(probe, capture_output=True, timeout=TOOL_BUDGET_S, check=False)
        stderr_lines = done.stderr.decode(errors="replace").strip().splitlines()
        return "" if done.returncode == 0 else (stderr_lines[-1] if stderr_lines else "process memory can't be written")
    except (OSError, subprocess.TimeoutExpired) as problem:
        return str(problem)
    finally:
        child.kill()
        child.communicate()


def systemd(sudo: bool, root: bool) -> str:
    """Return which systemd manager can run units that outlive a login: "system", "user" (with lingering) or ""."""
    if not os.path.isdir("/run/systemd/system"):
        return ""
    if root:
        whose, begin = "system", ["sudo", "-n"] if sudo else []
    elif os.path.exists("/var/lib/systemd/linger/" + getpass.getuser()):
        whose, begin = "user", []
    else:
        return ""
    return whose if call(*begin, *unit_command(f"probe-{os.getpid()}", whose), "true") else ""


def unit_command(run: str, whose: str) -> list[str]:
    """Return the command prefix that starts a program in the systemd unit of the test run `run`.

    `whose` selects the systemd manager: "system" or "user".
    """
    names = ["--unit=" + unit(run), "--description=Agent and node of Fencepost's run " + run]
    return ["systemd-run", "--" + whose, "--scope", "--quiet", "--collect", *names]


def unit(run: str) -> str:
    return "fencepost-" + run + ".scope"


def outgoing_ports() -> list[int]:
    """Return the first and last ephemeral port, which also apply to IPv6."""
    try:
        with open("/proc/sys/net/ipv4/ip_local_port_range") as file:
            return [int(port) for port in file.read().split()]
    except OSError:  # not Linux, which is reported elsewhere
        return [0, 0]


def free(port: int) -> bool:
    with socket.socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            sock.bind(("", port))
        except OSError:
            return False
    return True


def turn(port: str, token: str, alone: str = "") -> None:
    """Bind the name that stands for the port once it is free, and keep it. See `cluster.places.ssh.turns`."""
    with contextlib.ExitStack() as held, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as relayed:
        if not binds(relayed, holder := f"\0fencepost-holder-{token}"):
            print(TAKEN, flush=True)
            while relayed.sendto(os.read(0, 4096), holder):  # the end of the input is passed on too
                pass
            return
        state, sources, deadline = "", {0, relayed.fileno()}, time.monotonic() + TURN_SILENCE_S
        while time.monotonic() < deadline:
            if state != TAKEN and (now := TAKEN if takes_turn(held, port, bool(alone)) else WAITING) != state:
                print(state := now, flush=True)
            for source in select.select(sources, [], [], TURN_POLL_S)[0]:
                heard = os.read(source, 4096)
                if RELEASE in heard or (not heard and state == WAITING):
                    return
                deadline = time.monotonic() + (TURN_SILENCE_S if heard else TURN_GRACE_S)
                if not heard:
                    sources.discard(0)


def takes_turn(held: contextlib.ExitStack, port: str, alone: bool) -> bool:
    """Try to bind the port's name. Every run needs the gate for that, so one that keeps it has the host `alone`."""
    with socket.socket(socket.AF_UNIX) as gate, socket.socket(socket.AF_UNIX) as name:
        if not binds(gate, "\0fencepost-gate"):
            return False
        if alone and b"@fencepost-turn-" in Path("/proc/net/unix").read_bytes():
            return False
        if not binds(name, f"\0fencepost-turn-{port}"):
            return False
        for kept in (name, gate) if alone else (name,):
            held.enter_context(kept.dup())
        return True


def binds(sock: socket.socket, name: str) -> bool:
    try:
        sock.bind(name)
    except OSError as problem:
        if problem.errno != errno.EADDRINUSE:
            raise
        return False
    return True


def properties(name: str) -> dict[str, str]:
    """Return what systemd knows of a unit; nothing if the host has no systemd."""
    lines = (output_of("systemctl", "show", "--", name) or "").splitlines()
    return dict(line.partition("=")[::2] for line in lines)


def service(name: str) -> dict[str, str]:
    """Return the properties of a systemd service, or exit with the reason why there is none."""
    found = properties(name)
    if found.get("LoadState") != "loaded" or not found["Id"].endswith(".service") or set(name) & set("*?["):
        sys.exit(f"{name} is not a systemd service here: check `systemd_unit` with `systemctl status {name}`")
    return found


def borrow(run: str, name: str) -> None:
    found = service(name)
    path = DROP_IN.format(unit=found["Id"], run=run)
    if glob.glob(DROP_IN.format(unit=found["Id"], run="*")):
        sys.exit(f"another run has {name}: if that run has ended, use `fencepost clean --hosts FILE`")
    ties = {"TriggeredBy": "restart", "UpheldBy": "restart", "BoundBy": "end with"}
    for tie, effect in ties.items():
        for other in found.get(tie, "").split():
            if call("systemctl", "is-active", other):
                sys.exit(f"{other} would {effect} {name} after a kill: stop {other} for the test")
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(WAS_ACTIVE * (found["ActiveState"] not in ("inactive", "failed", "deactivating")) + BORROWED)
    if not (call("systemctl", "daemon-reload") and call(*STOP_ALONE, name, budget_s=UNIT_BUDGET_S)):
        sys.exit(f"{name} could not be stopped: see `systemctl status {name}`")


def give_back(run: str) -> list[str]:
    """Restore the unit that the run has borrowed, and return the failures. New processes have no fault left."""
    for path in glob.glob(DROP_IN.format(unit="*", run=run)):
        name = os.path.basename(os.path.dirname(path)).removesuffix(".d")
        with open(path) as file:
            was_active = file.readline() == WAS_ACTIVE
        call("systemctl", "kill", "--signal=CONT", name)
        if not call(*STOP_ALONE, name, budget_s=UNIT_BUDGET_S):
            return [f"{name} could not be stopped"]
        os.remove(path)
        with contextlib.suppress(OSError):
            os.rmdir(os.path.dirname(path))
        call("systemctl", "daemon-reload")
        call("systemctl", "reset-failed", name)
        if was_active and not call("systemctl", "start", name, budget_s=UNIT_BUDGET_S):
            return [f"{name} was running before the run, but does not start now"]
    return []


def share(run: str, folder: str, name: str) -> None:
    try:
        user = pwd.getpwnam(name)
    except KeyError:
        sys.exit(f"there is no user {name}, whom `run_as` names")
    os.umask(0o022)
    home, link = f"{SHARED}/{run}/node", f"{folder}/{run}/node"
    os.makedirs(f"{home}/data", 0o700)
    os.chown(f"{home}/data", user.pw_uid, user.pw_gid)
    os.chown(home, 0, user.pw_gid)
    os.chmod(home, 0o1770)  # the user must not replace the logs, which root writes
    shutil.rmtree(link)
    os.symlink(home, link)


def program(name: str, arguments: list[str]) -> dict[str, str] | None:
    """Return the fields of an `InstalledProgram`, or None if the program is not installed."""
    if (path := find(name)) is None:
        return None
    version = version_of([path, *arguments]) if arguments else ""
    own = digest(path)
    code = "\n".join([version, own, *map(digest, started_by(path))])
    return {"version": version, "sha256": own, "code_sha256": hashlib.sha256(code.encode()).hexdigest()}


def version_of(command: list[str]) -> str:
    """Return the first line that a command prints; "" if it fails, since a server need not know `--version`."""
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        pipe = subprocess.PIPE
        with subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, start_new_session=True
        ) as one:
            try:
                output, errors = one.communicate(timeout=VERSION_BUDGET_S)
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(one.pid, signal.SIGKILL)  # it may have ignored the option and started to serve
        if one.returncode == 0:
            return (output or errors).decode(errors="replace").strip().partition("\n")[0].strip()
    return ""


def started_by(path: str) -> list[str]:
    """Return the files of its installation that a script names, since a release often leaves its start script as is."""
    try:
        with open(path, "rb") as file:
            text = os.fsdecode(file.read(100_000))
    except OSError:
        return []
    if not text.startswith("#!"):
        return []
    # A script's output changes with each run, and a variable may stand for the directory, as in "$HERE/server.jar".
    words = re.findall(r"[\w.+/-]+", re.sub(r">+\s*\S+|\$\w+", " ", text))
    homes = installations(path)
    named = {os.path.realpath(one) for word in words for one in (word, *(f"{home}/{word}" for home in homes))}
    own = (one for one in named if one.startswith(tuple(f"{home}/" for home in homes)) and os.path.isfile(one))
    # The digest of a private file would let a reader test guesses of a secret.
    return sorted(one for one in own if os.stat(one).st_mode & 0o004 and not one.endswith(OUTPUT))


def installations(path: str) -> list[str]:
    """Return the directories that may hold a program's other files."""
    folder = os.path.dirname(os.path.realpath(path))
    return [folder, os.path.dirname(folder)] if os.path.basename(folder) in ("bin", "sbin") else [folder]


def files_in(path: str) -> list[str]:
    """Return the file itself, or a directory's files without the output of running them."""
    found, visited = [path], set()
    for parent, folders, files in os.walk(path, followlinks=True):
        if os.path.realpath(parent) in visited or os.path.basename(parent) == ".git":
            folders.clear()
            continue
        visited.add(os.path.realpath(parent))
        folders.sort()
        found += [os.path.join(parent, name) for name in sorted(files) if not name.endswith(OUTPUT)]
    return list(filter(os.path.isfile, found))


def matching(pattern: str) -> list[str]:
    return [file for path in sorted(glob.glob(pattern, recursive=True)) for file in files_in(path)]


def release_digest(unit_name: str, *patterns: str) -> str:
    """Return one digest of a unit's own files and of those that match the patterns, or exit if one is missing."""
    digests = {}
    for pattern in patterns:
        matches = {file: digest(file) for file in matching(pattern)}
        if not matches or "" in matches.values():
            sys.exit(f"{pattern}, which `release_files` lists, is missing or can't be read")
        digests.update(matches)
    if unit_name:
        found = service(unit_name)
        paths = [found.get("FragmentPath", ""), *found.get("DropInPaths", "").split()]
        digests.update({path: digest(path) for path in paths if "/zz-fencepost-" not in path})
    return hashlib.sha256(json.dumps(digests, sort_keys=True).encode()).hexdigest()


def compare(name: str, artefact: str | dict[str, str], patterns: list[str]) -> list[str]:
    """Return how a program's installation differs from a file's digest, or a directory's digests by relative path.

    `patterns` are the release's files, if the system lists them.
    """
    if (path := find(name)) is None:
        return [f"{name} is missing"]
    listed = {os.path.realpath(file) for pattern in patterns for file in matching(pattern)}
    if isinstance(artefact, str):  # a file of a release is often renamed when it is installed
        return [] if artefact in map(digest, (path, *started_by(path), *listed)) else [f"{path} differs"]
    home = max(installations(path), key=lambda home: sum(os.path.exists(f"{home}/{one}") for one in artefact))
    wanted = {f"{home}/{one}": value for one, value in artefact.items()}
    is_shared = re.fullmatch("(/usr(/local)?|.*/.local)?(/s?bin)?/?", home)
    present = listed.difference(patterns) if patterns or is_shared else set(files_in(home))
    extra = sorted(one for one in present - wanted.keys() if one.startswith(f"{home}/"))
    changed = [f"{one} is missing or differs" for one, value in wanted.items() if digest(one) != value]
    return changed + [f"{one} is not in the subject" for one in extra]


def digest(path: str) -> str:
    """Return a file's SHA-256 digest, or "" if it cannot be read."""
    try:
        with open(path, "rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError:
        return ""


def lay_out(folder: str, run: str, wheel: str) -> None:
    """Create the run directory from stdin, which holds the marker line and then the wheel.

    Packages with compiled extensions are unpacked, because zipimport cannot load them.
    """
    os.umask(0o077)
    own = os.path.join(folder, run)
    os.makedirs(folder, exist_ok=True)
    os.mkdir(own)
    with open(os.path.join(own, MARK), "wb") as file:
        file.write(sys.stdin.buffer.readline())
    os.makedirs(os.path.join(own, "node", "data"))
    archive = os.path.join(own, wheel)
    with open(archive, "wb") as file:
        shutil.copyfileobj(sys.stdin.buffer, file)
    with zipfile.ZipFile(archive) as members:
        names = members.namelist()
        compiled = {name.split("/")[0] for name in names if name.endswith(".so")}
        members.extractall(os.path.join(own, "compiled"), [one for one in names if one.split("/")[0] in compiled])


def processes() -> dict[str, list[int]]:
    """Return the pids of each run, excluding this process and its parent. Descendants of marked processes are included,
    because some programs overwrite their environment."""
    runs: dict[int, str] = {}
    parents: dict[int, int] = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        if pid in (os.getpid(), os.getppid()):
            continue
        with contextlib.suppress(OSError):
            with open(f"/proc/{pid}/stat") as file:
                state, parent, *_ = file.read().rpartition(")")[2].split()
            if state in "ZX":
                continue
            parents[pid] = int(parent)
            if run := environment_of(pid).get(RUN_VARIABLE):
                runs[pid] = run
    found: dict[str, list[int]] = {}
    for pid in parents:
        bearer = pid
        while bearer not in runs and bearer in parents:
            bearer = parents[bearer]
        if bearer in runs:
            found.setdefault(runs[bearer], []).append(pid)
    return found


def environment_of(pid: int) -> dict[str, str]:
    """Return a process's environment. Raises OSError."""
    with open(f"/proc/{pid}/environ", "rb") as file:
        return dict(one.partition("=")[::2] for one in file.read().decode(errors="replace").split("\0"))


def list_runs(folder: str) -> list[dict[str, object]]:
    running = processes()
    runs: dict[str, dict[str, object]] = {run: {"processes": len(pids)} for run, pids in running.items()}
    for run, pids in running.items():
        for pid in pids:
            with contextlib.suppress(OSError, KeyError):
                runs[run]["port"] = environment_of(pid)[PORT_VARIABLE]
    with contextlib.suppress(OSError):
        for run in os.listdir(folder):
            with contextlib.suppress(OSError, ValueError), open(os.path.join(folder, run, MARK)) as file:
                runs.setdefault(run, {"processes": 0}).update(json.load(file))
    return [dict(about, run=run) for run, about in sorted(runs.items()) if run.isalnum()]


def end(run: str) -> list[str]:
    deadline = time.monotonic() + KILL_BUDGET_S
    problems = []
    while alive := processes().get(run):
        # Kill the newest first. Otherwise a FUSE process would start its own shutdown when it sees the agent die.
        for pid in reversed(alive):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if time.monotonic() > deadline:
            problems.append("these processes survived SIGKILL: " + ", ".join(map(str, alive)))
            break
        time.sleep(0.02)
    return problems + end_unit(run) + unmount(run) + remove_rules(run) + give_back(run)


def end_unit(run: str) -> list[str]:
    """Kill all processes in the run's systemd unit, and return a message for each failure.

    This also reaches processes that cannot be recognised by their environment or their parent.
    """
    if not os.path.isdir("/run/systemd/system"):
        return []
    whose = "--system" if os.geteuid() == 0 else "--user"
    deadline = time.monotonic() + KILL_BUDGET_S
    while call("systemctl", whose, "is-active", unit(run)):
        if time.monotonic() > deadline:
            return ["the unit " + unit(run) + " did not stop after SIGKILL"]
        call("systemctl", whose, "kill", "--signal=KILL", unit(run))
    return []


def mounts() -> list[tuple[str, str, str]]:
    """Return each mount's point, type and source. The kernel octal-escapes only whitespace and backslashes in paths.
    Raises OSError."""
    found = []
    with open("/proc/self/mountinfo", "rb") as lines:
        for line in lines:
            left, _, right = line.rstrip(b"\n").partition(b" - ")
            plain = [
                re.sub(rb"\\([0-7]{3})", lambda digits: bytes([int(digits[1], 8)]), field)
                for field in (left.split(b" ")[4], *right.split(b" ")[:2])
            ]
            point, kind, source = map(os.fsdecode, plain)
            found.append((point, kind, source))
    return found


def unmount(run: str) -> list[str]:
    """Unmount the run's dead FUSE file system and move its backing files into place. Return the failures."""
    for point, _, _ in mounts():
        if "/" + run + "/" in point:
            done = call("umount", "-l", point) or call("fusermount3", "-u", "-z", point)
            try:
                os.rmdir(point)
                os.rename(os.path.join(os.path.dirname(point), "behind"), point)
            except OSError as problem:
                return [point + " could not be " + ("restored: " if done else "unmounted: ") + str(problem)]
    return []


def remove_rules(run: str) -> list[str]:
    if os.geteuid() != 0:
        return []
    table = "fencepost_" + run
    if find("nft") and call("nft", "list", "table", "inet", table):
        call("nft", "delete", "table", "inet", table)
        if call("nft", "list", "table", "inet", table):
            return ["the nft table " + table + " could not be removed"]
    chain = ("fencepost-" + run).upper()
    problems = []
    for tool in ("iptables", "ip6tables", "iptables-legacy", "ip6tables-legacy"):
        if not find(tool) or not call(tool, "-w", "-n", "-L", chain):
            continue
        for hook, jump in (("INPUT", chain), ("OUTPUT", chain + "-AWAY")):
            while call(tool, "-w", "-D", hook, "-j", jump):
                pass
        for action in ("-F", "-X"):
            for name in (chain, chain + "-AWAY", chain + "-MUTE"):
                call(tool, "-w", action, name)
        if call(tool, "-w", "-n", "-L", chain):
            problems.append("the chain " + chain + " of " + tool + " could not be removed")
    return problems


def call(tool: str, *arguments: str, budget_s: float = TOOL_BUDGET_S) -> bool:
    return output_of(tool, *arguments, budget_s=budget_s) is not None


def output_of(tool: str, *arguments: str, budget_s: float = TOOL_BUDGET_S) -> str | None:
    """Return what a command prints, or None if it fails."""
    try:
        done = subprocess.run([find(tool) or tool, *arguments], capture_output=True, timeout=budget_s, check=True)
    except (OSError, subprocess.SubprocessError):
        return None
    return done.stdout.decode(errors="replace")


def pack(folder: str) -> None:
    """Write the directory to stdout as a tar archive, skipping files that vanish meanwhile."""
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|") as archive:
        for base, folders, files in os.walk(folder):
            for name in folders + files:
                path = os.path.join(base, name)
                if os.path.islink(path) or not (os.path.isfile(path) or os.path.isdir(path)):
                    continue
                with contextlib.suppress(FileNotFoundError):
                    archive.add(path, os.path.relpath(path, folder), recursive=False)


def clear(run: str, folder: str) -> list[str]:
    owned = [os.path.join(parent, run) for parent in (SHARED, folder)]
    for own in owned:
        shutil.rmtree(own, ignore_errors=True)
        with contextlib.suppress(OSError):
            os.rmdir(os.path.dirname(own))
    return [own + " could not be removed" for own in owned if os.path.exists(own)]


def main() -> None:
    command, *arguments = sys.argv[1:]
    silent: dict[str, Callable[..., None]] = {"lay-out": lay_out, "turn": turn, "pack": pack}
    answering: dict[str, Callable[..., object]] = {
        "look": lambda port, sudo: look(int(port), sudo != "no"),
        "borrow": borrow,
        "share": share,
        "program": lambda name, *options: program(name, list(options)),
        "files": release_digest,
        "compare": lambda name, *patterns: compare(name, json.load(sys.stdin.buffer), list(patterns)),
        "list": list_runs,
        "end": end,
        "clear": clear,
    }
    if command in ("turn", "end"):  # they must outlast a dropped connection, even with KillUserProcesses=yes
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    if command in silent:
        silent[command](*arguments)
    else:
        print(json.dumps(answering[command](*arguments)))


if __name__ == "__main__":
    main()
