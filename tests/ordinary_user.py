"""Running this project as a user who is not root, whoever runs the tests."""

from __future__ import annotations

import contextlib
import functools
import os
import stat
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]


@functools.cache
def python() -> tuple[str, ...]:
    """What a command begins with that an ordinary user runs this project's Python by. Root becomes `nobody`, who may
    not have access to the interpreter that runs the tests; then the system's does, if it is the same version."""
    if os.geteuid() != 0:
        return (sys.executable,)
    paths = os.pathsep.join([str(ROOT), sysconfig.get_path("purelib")])
    become = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "env", f"PYTHONPATH={paths}")
    environment = ("PYTHONDONTWRITEBYTECODE=1", "HOME=/nonexistent")
    for interpreter in (sys.executable, "/usr/bin/python3"):
        command = (*_with_checkout(), *become, *environment, interpreter)
        same = f"import sys; sys.exit(sys.version_info[:2] != {sys.version_info[:2]})"
        if subprocess.run([*command, "-c", same], capture_output=True, cwd="/", check=False).returncode == 0:
            return command
    pytest.fail(f"nobody but root may run {sys.executable}, and /usr/bin/python3 is of another version")


def _with_checkout() -> tuple[str, ...]:
    """Return the start of a command that can reach a checkout in a private directory, such as root's home.

    In the command's own mount namespace, an open directory that has only the checkout covers the private one.
    """
    private = [parent for parent in ROOT.parents if not parent.stat().st_mode & stat.S_IXOTH]
    if not private:
        return ()
    cover = 'mount -t tmpfs -o mode=755 none "$2"; mkdir -p "$1"'
    script = f'kept=$(mktemp -d); mount --bind "$1" "$kept"; {cover}; mount --move "$kept" "$1"; rmdir "$kept"'
    return ("unshare", "--mount", "sh", "-euc", f'{script}; shift 2; exec "$@"', "sh", str(ROOT), str(private[-1]))


def with_fuse() -> tuple[str, ...]:
    """What a command begins with that may mount file systems as far as a user may: where only root has access to the
    device, it gets another one in its place."""
    if os.geteuid() != 0:
        return ()
    device = "d=$(mktemp -d); mknod -m 666 $d/fuse c 10 229; mount --bind $d/fuse /dev/fuse; rm -r $d"
    return ("unshare", "--mount", "sh", "-euc", f'{device}; exec "$@"', "sh")


@contextlib.contextmanager
def folder() -> Iterator[Path]:
    """One that an ordinary user may write to. Those of pytest are closed to others, and again whenever it starts."""
    with tempfile.TemporaryDirectory(prefix="ordinary-", ignore_cleanup_errors=True) as name:
        Path(name).chmod(0o777)
        yield Path(name)
