"""Packs a root file system from this machine's own Python and tools, for a base image that needs no download.

A Linux machine that runs Docker and Fencepost has all that a node needs: Python, a shell, and the iptables that Docker
itself uses. Every file keeps its path and the links that lead to it, so the programs find their libraries as they do
here. Only programs, their libraries and the standard library are taken; installed Python packages and accounts are not.
"""

from __future__ import annotations

import io
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from cluster.errors import PlaceError

#: An ordinary user's PATH lacks the packet filters.
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PACKET_FILTERS = (
    "nft",
    *(
        f"{tool}{kind}{use}"
        for tool in ("iptables", "ip6tables")
        for kind in ("", "-legacy")
        for use in ("", "-restore")
    ),
)
#: What start scripts and health checks commonly run. Those that this machine lacks are left out.
_TOOLS = (
    *("sh", "bash", "env", "sleep", "true", "false", "test", "echo", "printf", "date", "seq", "expr", "timeout", "id"),
    *("cat", "head", "tail", "tee", "cut", "tr", "wc", "sort", "grep", "sed", "awk", "xargs", "find", "dd", "tar"),
    *("ls", "cp", "mv", "rm", "ln", "mkdir", "rmdir", "mktemp", "touch", "chmod", "chown", "stat", "sync", "uname"),
    *("basename", "dirname", "readlink", "hostname", "getent", "unshare", "setpriv", "ip", "tc", "iptables-save"),
)
#: `ldd` does not list these. They are loaded on demand, or by wheels and by the servers from conda-forge.
_LOADED_LATER = (
    *(f"lib{name}.so.*" for name in ("dl", "pthread", "rt", "util", "resolv", "nss_dns", "nss_files", "gcc_s")),
    "xtables/*.so",
)
_SYSTEM_FILES = ("/bin/sh", "/usr/bin/env", "/etc/ld.so.cache", "/etc/protocols", "/etc/services")
_OWN_FILES = {
    "etc/passwd": b"root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n",
    "etc/group": b"root:x:0:\nnogroup:x:65534:\n",
    "etc/nsswitch.conf": b"hosts: files dns\n",
}
_UNUSED = re.compile(
    r"(site|dist)-packages|sitecustomize\..*|tests?|idlelib|_?tkinter.*|lib2to3|ensurepip|config-.*|.*\.opt-\d\.pyc"
)


def write(archive: Path) -> None:
    """Write the root file system as a tar archive. Raises PlaceError."""
    found = {name: shutil.which(name, path=SYSTEM_PATH) or shutil.which(name) for name in (*PACKET_FILTERS, *_TOOLS)}
    if not any(found[name] for name in PACKET_FILTERS):
        raise PlaceError("this machine has neither nft nor iptables")
    found |= dict.fromkeys(("python", "python3"), getattr(sys, "_base_executable", sys.executable))
    programs = {name: Path(path).resolve() for name, path in found.items() if path}
    try:
        with tarfile.open(archive, "w") as tar:
            root = _Root(tar)
            for file in _files_for({*programs.values()}):
                root.copy(file)
            root.copy(Path("/usr/local/bin"))
            for name, program in programs.items():
                root.add(f"usr/local/bin/{name}", tarfile.SYMTYPE, link=str(program))
            for name in ("tmp", "run", "var", "var/tmp", "root"):
                root.add(name, tarfile.DIRTYPE)
            for name, content in _OWN_FILES.items():
                root.add(name, tarfile.REGTYPE, content=content)
    except OSError as problem:
        raise PlaceError(f"this machine's Python and tools could not be copied: {problem}") from problem


def environment() -> dict[str, str]:
    """Return the variables that the programs need. Some builds of Python find their library only through one."""
    libraries = os.environ.get("LD_LIBRARY_PATH")
    return {"PATH": SYSTEM_PATH} | ({"LD_LIBRARY_PATH": libraries} if libraries else {})


def _files_for(programs: set[Path]) -> list[Path]:
    """Return the programs with all the files that they load."""
    modules = set(_standard_library())
    libraries = set(_linked_to({*programs, *(module for module in modules if module.suffix == ".so")}))
    folders = {library.parent for library in libraries}
    on_demand = {file for folder in folders for pattern in _LOADED_LATER for file in folder.glob(pattern)}
    return sorted(filter(Path.exists, {*programs, *modules, *libraries, *on_demand, *map(Path, _SYSTEM_FILES)}))


def _standard_library() -> Iterator[Path]:
    for parent, folders, files in os.walk(sysconfig.get_path("stdlib")):
        folders[:] = [name for name in folders if not _UNUSED.fullmatch(name)]
        paths = (Path(parent, name) for name in files if not _UNUSED.fullmatch(name))
        yield from (path for path in paths if os.access(path, os.R_OK))  # bytecode may be another user's


def _linked_to(binaries: Iterable[Path]) -> Iterator[Path]:
    for binary in binaries:
        # It fails for a static program or a script, which need no library.
        listed = subprocess.run(["ldd", binary], capture_output=True, text=True, check=False).stdout
        yield from map(Path, re.findall(r"(?m)^\s*(?:.* => )?(/.*) \(0x", listed))


class _Root:
    """An archive whose entries belong to root and are readable by all, because nodes run as any user."""

    def __init__(self, tar: tarfile.TarFile) -> None:
        self._tar = tar
        self._names = {""}

    def copy(self, path: Path) -> None:
        """Add a file or an empty directory, and the directories and links on the way to it."""
        if str(path)[1:] in self._names:
            return
        self.copy(path.parent)
        entry = Path(os.path.normpath(path.parent.resolve() / path.name))
        name = str(entry)[1:]
        if entry.is_symlink():
            self.copy(entry.parent / entry.readlink())
            self.add(name, tarfile.SYMTYPE, link=os.readlink(entry))
        elif entry.is_file():  # bytecode is valid only while its source keeps its time
            self.add(name, tarfile.REGTYPE, content=entry.read_bytes(), modified_s=int(entry.stat().st_mtime))
        else:
            self.add(name, tarfile.DIRTYPE)

    def add(self, name: str, kind: bytes, *, content: bytes = b"", link: str = "", modified_s: int = 0) -> None:
        if name in self._names:
            return
        self._names.add(name)
        entry = tarfile.TarInfo(name)
        entry.type, entry.linkname, entry.size, entry.mtime = kind, link, len(content), modified_s
        entry.mode = 0o1777 if name in ("tmp", "var/tmp") else 0o755
        self._tar.addfile(entry, io.BytesIO(content))
