"""The real thing: mounted by FUSE, written to by other processes, and gone afterwards whoever died."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import psutil
import pytest

from cluster.errors import PlaceError
from cluster.faulty.control import DiskMode
from cluster.faulty.power import Keeps, Trap
from cluster.places import fuse_mount, host_maintenance_script, leftovers
from cluster.places.fuse_mount import Mount
from cluster.places.networks.async_process import start_piped_process
from cluster.places.ownership_markers import Harness
from tests.cluster.fuse_disk.disk import Disk
from tests.needed import needs, needs_program
from tests.patience import PATIENCE_S, eventually
from tests.ports import free_ports
from tests.sampling import first_quick

pytestmark = needs(fuse_mount.unsupported())


@pytest.fixture
async def disk(tmp_path: Path) -> AsyncIterator[Disk]:
    disk = Disk(tmp_path)
    await disk.mount.start(tmp_path)
    yield disk
    disk.order(None)
    await disk.mount.end()
    assert [one for one in fuse_mount.mounts() if one.run == tmp_path] == []


async def elsewhere(script: str, *arguments: object) -> asyncio.subprocess.Process:
    """What uses the file system is not this process, which could wait for itself."""
    return await asyncio.create_subprocess_exec(
        sys.executable, "-c", script, *map(str, arguments), stdout=asyncio.subprocess.PIPE
    )


async def says(script: str, *arguments: object) -> str:
    process = await elsewhere(script, *arguments)
    out, _ = await asyncio.wait_for(process.communicate(), PATIENCE_S)
    return out.decode().strip()


async def test_it_is_found_and_undone_below_a_folder_of_any_name(tmp_path: Path) -> None:
    """The kernel writes blanks and backslashes as octal digits, and the bytes of all else as they are."""
    run = tmp_path / "Prüfung №1\u3000\t\\x41\\101 ö"
    disk = Disk(run)
    await disk.mount.start(run)
    try:
        assert [one.point for one in fuse_mount.mounts() if one.run == run] == [disk.data]
        assert (disk.data / "old").read_text() == "was there"
        assert any(str(disk.data) == point for point, _, _ in host_maintenance_script.mounts()), (
            "hosts are cleared by the same list"
        )
    finally:
        await disk.mount.end()
    assert [one for one in fuse_mount.mounts() if one.run == run] == []
    assert (disk.data / "old").read_text() == "was there"


async def test_it_is_a_file_system(disk: Disk) -> None:
    script = """
import mmap, os, sys
os.chdir(sys.argv[1])
assert open("old").read() == "was there"
os.mkdir("sub")
with open("sub/f", "wb") as file:
    file.write(b"12345678")
    file.flush()
    os.fsync(file.fileno())
with open("sub/f", "ab") as file:
    file.write(b"9")
os.truncate("sub/f", 8)
os.link("sub/f", "hard")
os.symlink("sub/f", "soft")
os.rename("hard", "renamed")
os.chmod("renamed", 0o600)
os.utime("renamed", ns=(1_000, 2_000))
status = os.stat("renamed")
assert (status.st_size, status.st_nlink, status.st_mode & 0o777, status.st_mtime_ns) == (8, 2, 0o600, 2_000)
os.utime("renamed")
assert os.stat("renamed").st_mtime > 1_000_000_000
assert open("soft").read() == "12345678" and os.readlink("soft") == "sub/f"
file = os.open("renamed", os.O_RDWR)
with mmap.mmap(file, 8, prot=mmap.PROT_READ) as mapped:
    os.pwrite(file, b"abc", 0)
    assert mapped[:8] == b"abc45678", mapped[:8]
os.unlink("renamed")
assert os.pread(file, 8, 0) == b"abc45678"
os.close(file)
assert os.statvfs(".").f_blocks > 0
print(sorted(os.listdir(".")), os.listdir("sub"))
os.unlink("sub/f"); os.unlink("soft"); os.rmdir("sub")
"""
    assert await says(script, disk.data) == "['old', 'soft', 'sub'] ['f']"
    assert sorted(path.name for path in (disk.home / fuse_mount.BACKING_DIRECTORY).iterdir()) == ["old"]


WRITE_AND_SYNC = """
import os, sys
file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
try:
    os.write(file, b"x" * 1000)
    os.fsync(file)
    print("synced")
except OSError as problem:
    print(problem.errno)
"""


@pytest.mark.parametrize(
    ("mode", "number"), [(DiskMode.FULL, errno.ENOSPC), (DiskMode.ERROR, errno.EIO)], ids=["full", "error"]
)
async def test_a_disk_is_full_or_fails(disk: Disk, mode: DiskMode, number: int) -> None:
    assert await says(WRITE_AND_SYNC, disk.data / "old") == "synced"
    disk.order(mode)
    assert await says(WRITE_AND_SYNC, disk.data / "old") == str(number)
    report = disk.control.report()
    assert (report.serial, report.hits) == (disk.control.order().serial, 1)
    disk.order(None)
    assert await says(WRITE_AND_SYNC, disk.data / "old") == "synced"


@pytest.mark.live
@pytest.mark.slow
async def test_a_disk_stalls_and_who_is_killed_can_die(disk: Disk) -> None:
    disk.order(DiskMode.STALL)
    waiting = await elsewhere(WRITE_AND_SYNC, disk.data / "a")
    doomed = await elsewhere(WRITE_AND_SYNC, disk.data / "old")
    await eventually(lambda: disk.control.report().hits >= 2, "both have met the disk")
    assert disk.control.report().waiting
    doomed.kill()
    assert await asyncio.wait_for(doomed.wait(), PATIENCE_S) == -signal.SIGKILL
    assert waiting.returncode is None
    disk.order(None)
    out, _ = await asyncio.wait_for(waiting.communicate(), PATIENCE_S)
    assert out == b"synced\n"
    assert not disk.control.report().waiting


async def test_what_was_not_synced_is_lost(disk: Disk) -> None:
    script = """
import os, sys, time
file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
os.write(file, b"s" * 100)
os.fsync(file)
os.write(file, b"u" * 100)
print("written", flush=True)
time.sleep(600)
"""
    disk.order(DiskMode.VOLATILE, 10)
    writer = await elsewhere(script, disk.data / "log")
    assert writer.stdout is not None
    assert await asyncio.wait_for(writer.stdout.readline(), PATIENCE_S) == b"written\n"
    assert disk.control.report().unsynced_bytes == 100
    writer.kill()
    await writer.wait()
    lost = await disk.mount.lose()
    assert disk.control.report().unsynced_bytes == lost
    assert await says("import sys; print(open(sys.argv[1]).read())", disk.data / "log") == "s" * 100


async def test_what_was_not_synced_when_the_fault_ends_stays(disk: Disk) -> None:
    disk.order(DiskMode.VOLATILE)
    assert await says("import sys; print(open(sys.argv[1], 'w').write('12345'))", disk.data / "f") == "5"
    disk.order(None)
    assert await says(WRITE_AND_SYNC, disk.data / "old") == "synced"
    assert await disk.mount.lose() == 0
    assert (disk.home / fuse_mount.BACKING_DIRECTORY / "f").read_text() == "12345"


async def test_a_power_cut_loses_old_unsynced_data_and_a_kill_does_not(disk: Disk) -> None:
    script = """
import os, sys
os.chdir(sys.argv[1])
os.write(os.open("synchronous", os.O_CREAT | os.O_WRONLY | os.O_DSYNC), b"kept")
with open("old", "a") as file:
    file.write(" and more")
"""
    await says(script, disk.data)
    assert await disk.mount.lose() == 0
    assert (disk.data / "old").read_text() == "was there and more"
    await disk.mount.cut(Keeps.NOTHING)
    assert await disk.mount.lose() == len(" and more")
    assert [(disk.data / name).read_text() for name in ("old", "synchronous")] == ["was there", "kept"]


REPLACE_OPEN_FILE = """
import os, sys
os.chdir(sys.argv[1])
old = open("old")
with open("12.tmp", "w") as file:
    file.write("new")
    file.flush()
    os.fsync(file.fileno())
try:
    os.rename("12.tmp", "old")
    assert os.listdir(".") == ["old"] and os.fstat(old.fileno()).st_size == len(old.read()) == 9
    os.fsync(os.open(".", os.O_RDONLY))
    print("synced")
except OSError as problem:
    print(problem.errno)
"""


async def test_a_node_sees_no_hidden_file_and_its_calls_are_its_own(disk: Disk) -> None:
    assert await says(REPLACE_OPEN_FILE, disk.data) == "synced"
    calls = (await disk.mount.activity()).calls
    assert list(calls) == ["create N.tmp", "write N.tmp", "sync N.tmp", "rename N.tmp", "sync ./"]


@pytest.mark.live
@pytest.mark.parametrize(
    ("call", "keeps", "left"),
    first_quick(
        [
            ("create", Keeps.WRITES, {"old": "was there"}),
            ("sync *.tmp", Keeps.NOTHING, {"old": "was there"}),
            ("sync *.tmp", Keeps.NAMES, {"old": "was there", "12.tmp": ""}),
            ("sync *.tmp", Keeps.WRITES, {"old": "was there", "12.tmp": "new"}),
            ("rename N.tmp", Keeps.NAMES, {"old": "was there", "12.tmp": "new"}),
            ("sync ./", Keeps.NOTHING, {"old": "was there", "12.tmp": "new"}),
            ("sync ./", Keeps.NAMES, {"old": "new"}),
        ],
        2,
    ),
)
async def test_nothing_is_stored_or_confirmed_after_the_trapped_call(disk: Disk, call, keeps, left) -> None:
    await disk.mount.watch(Trap(call))
    writer = await elsewhere(REPLACE_OPEN_FILE, disk.data)
    async with asyncio.timeout(PATIENCE_S):
        while (await disk.mount.activity()).trapped is None:
            await asyncio.sleep(0.01)
    await asyncio.sleep(0.1)  # a late kill
    await disk.mount.cut(keeps)
    writer.kill()
    assert (await asyncio.wait_for(writer.communicate(), PATIENCE_S))[0] == b""
    await disk.mount.lose()
    assert {path.name: path.read_text() for path in disk.data.iterdir()} == left


async def test_a_rename_that_fails_leaves_its_target(disk: Disk) -> None:
    await disk.mount.watch(Trap("rename", fails=True))
    assert await says(REPLACE_OPEN_FILE, disk.data) == str(errno.EIO)
    assert (disk.home / fuse_mount.BACKING_DIRECTORY / "old").read_text() == "was there"


@needs(fuse_mount.unsupported_for_volumes() or (None if os.geteuid() == 0 else "it needs root to change its user"))
async def test_volumes_serve_any_user_and_are_deleted(tmp_path: Path) -> None:
    script = """
import os, socket, sys
os.chdir(sys.argv[1])
os.mkdir("mine", 0o700)
os.chown("mine", 4321, 4321)
os.setgid(4321); os.setuid(4321)
os.close(os.open("mine/f", os.O_CREAT, 0o640))
socket.socket(socket.AF_UNIX).bind("mine/socket")
status = os.stat("mine/f")
print(status.st_uid, status.st_gid, oct(status.st_mode), os.access("old", os.W_OK))
"""
    disk = Disk(tmp_path, volumes=True)
    await disk.mount.start(tmp_path)
    try:
        assert await says(script, disk.data) == "4321 4321 0o100640 False"
    finally:
        await disk.mount.end()
    assert not [path for path in disk.home.iterdir() if path.is_dir()]


async def test_the_files_are_in_their_place_in_the_end(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    await disk.mount.start(tmp_path)
    assert await says(WRITE_AND_SYNC, disk.data / "new") == "synced"
    await disk.mount.end()
    await disk.mount.end()
    assert sorted(path.name for path in disk.data.iterdir()) == ["new", "old"]
    assert not (disk.home / fuse_mount.BACKING_DIRECTORY).exists()
    with pytest.raises(PlaceError, match="not mounted"):
        await disk.mount.lose()


def test_files_are_put_back_whoever_was_at_it_before(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.data.rename(disk.home / fuse_mount.BACKING_DIRECTORY)
    fuse_mount.restore(disk.data)
    assert (disk.data / "old").read_text() == "was there"
    fuse_mount.restore(disk.data)
    disk.data.rename(disk.home / fuse_mount.BACKING_DIRECTORY)
    disk.data.mkdir()
    with ThreadPoolExecutor(8) as several:
        list(several.map(fuse_mount.restore, [disk.data] * 8))
    assert [path.name for path in disk.home.iterdir() if path.is_dir()] == ["data"]
    assert (disk.data / "old").read_text() == "was there"


def test_a_user_who_may_not_mount_is_told(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Access to /dev/fuse is not enough."""
    helper = tmp_path / "fusermount3"
    helper.touch()
    rights = {"CapEff": 0, "CapBnd": fuse_mount.SYS_ADMIN, "NoNewPrivs": 0}
    monkeypatch.setattr(fuse_mount, "_privileges", lambda: rights)
    monkeypatch.setattr(shutil, "which", lambda _: str(helper))
    assert "chmod u+s" in (fuse_mount.unsupported() or "")
    helper.chmod(0o4755)
    assert fuse_mount.unsupported() is None
    rights["NoNewPrivs"] = 1
    assert "may not mount" in (fuse_mount.unsupported() or "")


async def test_what_can_not_be_mounted_says_so(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    disk.mount = Mount(disk.data, disk.home / "no such file")
    with pytest.raises(PlaceError, match=r"could not be mounted: .*no such file"):
        await disk.mount.start(tmp_path)
    assert (disk.data / "old").read_text() == "was there"


HARNESS = """
import asyncio, sys
from pathlib import Path
from cluster.places.fuse_mount import Mount
async def main():
    home = Path(sys.argv[1]) / "nodes" / "n1"
    mount = Mount(home / "data", home / "disk")
    await mount.start(Path(sys.argv[1]))
    print(mount._process.pid, flush=True)
    await asyncio.sleep(600)
asyncio.run(main())
"""


async def harness(run: Path) -> tuple[asyncio.subprocess.Process, psutil.Process]:
    """A process that has mounted something, and that of the file system."""
    process = await elsewhere(HARNESS, run)
    assert process.stdout is not None
    return process, psutil.Process(int(await asyncio.wait_for(process.stdout.readline(), PATIENCE_S)))


async def test_nothing_is_mounted_any_more_when_the_harness_is_killed(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    process, _ = await harness(tmp_path)
    process.kill()
    await process.wait()
    await eventually(lambda: not (disk.home / fuse_mount.BACKING_DIRECTORY).exists(), "the folder is where it was")
    assert (disk.data / "old").read_text() == "was there"
    assert [one for one in fuse_mount.mounts() if one.run == tmp_path] == []


@pytest.mark.containers  # one of those runs `fencepost clean`, which would remove it
async def test_a_dead_file_system_is_found_and_removed(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    process, files = await harness(tmp_path)
    files.kill()
    process.kill()
    await process.wait()
    # What was asked while it died is aborted; later there is nobody to ask.
    with pytest.raises(OSError, match=r"connection abort|not connected"):
        disk.data.iterdir().__next__()
    found = [one for one in leftovers.find(tmp_path)[0] if one.folder == tmp_path and "mount" in one.what]
    assert [(one.what, one.alive()) for one in found] == [("1 mount", False)]
    assert isinstance(found[0].harness, Harness)
    assert found[0].remove() == []
    assert (disk.data / "old").read_text() == "was there"
    assert not [one for one in leftovers.find(tmp_path)[0] if one.folder == tmp_path]


@needs(None if os.geteuid() == 0 else "it needs root to create a mount namespace")
async def test_it_can_be_killed_as_the_last_process_of_its_mount_namespace(tmp_path: Path) -> None:
    disk = Disk(tmp_path)
    mount = Mount(disk.data, disk.home / "disk", start=partial(start_piped_process, "unshare", "--mount"))
    await mount.start(tmp_path)
    assert mount._process is not None
    os.kill(mount._process.pid, signal.SIGKILL)
    await asyncio.wait_for(mount.end(), PATIENCE_S)
    assert (disk.data / "old").read_text() == "was there"


@pytest.mark.live
@pytest.mark.slow
@needs_program("etcd")
async def test_etcd_waits_for_a_stalled_disk_and_goes_on(disk: Disk) -> None:
    clients, peers = (f"http://127.0.0.1:{port}" for port in free_ports(2))
    urls = ("--listen-client-urls", clients, "--advertise-client-urls", clients, "--listen-peer-urls", peers)
    more = ("--initial-advertise-peer-urls", peers, "--initial-cluster", f"default={peers}")
    etcd = await asyncio.create_subprocess_exec(
        *("etcd", "--data-dir", str(disk.data / "etcd"), *urls, *more),
        stdout=asyncio.subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )

    put = """
import sys, urllib.request
try:
    pair = b'{"key": "YQ==", "value": "Yg=="}'
    answer = urllib.request.urlopen(sys.argv[1] + "/v3/kv/put", pair, timeout=float(sys.argv[2])).read()
    print("put" if b"revision" in answer else "strange")
except OSError as problem:
    print("no answer")
"""
    try:
        deadline = time.monotonic() + PATIENCE_S
        while await says(put, clients, 2) != "put":
            assert time.monotonic() < deadline
        disk.order(DiskMode.STALL)
        assert await says(put, clients, 1) == "no answer"
        await eventually(lambda: disk.control.report().waiting, "a write waits")
        disk.order(None)
        assert await says(put, clients, PATIENCE_S) == "put"
    finally:
        disk.order(None)
        etcd.kill()
        await etcd.wait()
