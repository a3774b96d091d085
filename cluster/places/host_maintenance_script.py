"""A standalone script for inspecting and cleaning up a host. Its source is piped to `python3 -`.

look PORT SUDO              print the host's properties as JSON; SUDO "no" forbids sudo
lay-out FOLDER RUN WHEEL    create the run directory; stdin has a one-line marker, then the wheel
turn PORT                   wait until no other run has the port's turn, and keep it while stdin has heartbeats
program NAME ARGUMENT...    print the version and the digests of an installed program as JSON
has NAME                    print whether the program is installed with the files on stdin, which are JSON
list FOLDER                 print the runs with leftover directories or processes as JSON
end RUN                     kill the run's processes and remove its rules; print the failures as JSON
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
import hashlib
import json
import os
import platform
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

RUN_VARIABLE = "FENCEPOST_RUN"
MARK = "mark.json"

KILL_BUDGET_S = 5.0
TOOL_BUDGET_S = 10.0
#: Java programs take seconds to start.
VERSION_BUDGET_S = 60.0

#: The lines that `turn` prints.
WAITING, TAKEN = "waiting", "taken"
#: A turn ends after this long without a heartbeat.
TURN_SILENCE_S = 60.0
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


#: Rewrites a process's vDSO with the same bytes. A kernel may forbid writes to code even where it allows writes to
#: data.
REWRITE = (
    "import os, sys; own = '/proc/' + sys.argv[1];"
    " at = int(next(line for line in open(own + '/maps') if '[vdso]' in line).split('-')[0], 16);"
    " memory = os.open(own + '/mem', os.O_RDWR); os.pwrite(memory, os.pread(memory, 8, at), at)"
)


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


def turn(port: int) -> None:
    """Bind the name that stands for the port once it is free, and keep it. See `cluster.places.ssh.turns`."""
    state, heard = "", time.monotonic()
    with socket.socket(socket.AF_UNIX) as sock:
        while time.monotonic() - heard < TURN_SILENCE_S:
            if state != TAKEN and (now := TAKEN if binds(sock, f"\0fencepost-turn-{port}") else WAITING) != state:
                print(state := now, flush=True)
            if select.select([0], [], [], TURN_POLL_S)[0]:
                if not os.read(0, 4096):
                    return
                heard = time.monotonic()


def binds(sock: socket.socket, name: str) -> bool:
    try:
        sock.bind(name)
    except OSError as problem:
        if problem.errno != errno.EADDRINUSE:
            raise
        return False
    return True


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
    return sorted(one for one in own if os.stat(one).st_mode & 0o004 and not one.endswith((".log", ".pid", ".lock")))


def installations(path: str) -> list[str]:
    """Return the directories that may hold a program's other files."""
    folder = os.path.dirname(os.path.realpath(path))
    return [folder, os.path.dirname(folder)] if os.path.basename(folder) in ("bin", "sbin") else [folder]


def has(name: str, digests: dict[str, str]) -> bool:
    """Return whether a program's installation has files with these relative paths and digests."""
    if (path := find(name)) is None:
        return False
    if len(digests) == 1:  # a file of a release is often renamed when it is installed
        return not {digest(one) for one in (path, *started_by(path))}.isdisjoint(digests.values())
    return any(all(digest(f"{home}/{one}") == digests[one] for one in digests) for home in installations(path))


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
            if run := run_of(pid):
                runs[pid] = run
    found: dict[str, list[int]] = {}
    for pid in parents:
        bearer = pid
        while bearer not in runs and bearer in parents:
            bearer = parents[bearer]
        if bearer in runs:
            found.setdefault(runs[bearer], []).append(pid)
    return found


def run_of(pid: int) -> str | None:
    """Return the run named in the process's environment. Raises OSError."""
    with open(f"/proc/{pid}/environ", "rb") as file:
        variables = file.read().decode(errors="replace").split("\0")
    runs = [value for name, _, value in (variable.partition("=") for variable in variables) if name == RUN_VARIABLE]
    return runs[0] if runs else None


def list_runs(folder: str) -> list[dict[str, object]]:
    running = processes()
    runs: dict[str, dict[str, object]] = {run: {"processes": len(pids)} for run, pids in running.items()}
    with contextlib.suppress(OSError):
        for run in os.listdir(folder):
            with contextlib.suppress(OSError, ValueError), open(os.path.join(folder, run, MARK)) as file:
                runs.setdefault(run, {"processes": 0}).update(json.load(file))
    return [dict(about, run=run) for run, about in sorted(runs.items())]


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
    return problems + end_unit(run) + unmount(run) + remove_rules(run)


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


def call(tool: str, *arguments: str) -> bool:
    path = find(tool)
    if path is None:
        return False
    try:
        done = subprocess.run([path, *arguments], capture_output=True, timeout=TOOL_BUDGET_S, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.returncode == 0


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
    own = os.path.join(folder, run)
    if os.path.isdir(own):
        shutil.rmtree(own, ignore_errors=True)
    with contextlib.suppress(OSError):
        os.rmdir(folder)
    return [own + " could not be removed"] if os.path.exists(own) else []


def main() -> None:
    command, *arguments = sys.argv[1:]
    if command == "look":
        print(json.dumps(look(int(arguments[0]), arguments[1] != "no")))
    elif command == "lay-out":
        lay_out(*arguments)
    elif command == "turn":
        turn(int(arguments[0]))
    elif command == "program":
        print(json.dumps(program(arguments[0], arguments[1:])))
    elif command == "has":
        print(json.dumps(has(arguments[0], json.load(sys.stdin.buffer))))
    elif command == "list":
        print(json.dumps(list_runs(*arguments)))
    elif command == "end":
        print(json.dumps(end(*arguments)))
    elif command == "pack":
        pack(*arguments)
    elif command == "clear":
        print(json.dumps(clear(*arguments)))
    else:
        sys.exit("no command " + command)


if __name__ == "__main__":
    main()
