"""Without a fault, the disk behaves as a real directory does. After a power cut, it has what was made durable."""

# ruff: noqa: ASYNC230 - another process serves the disk, and nothing else runs in the loop

import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import stat
import struct
import zlib
from functools import partial
from pathlib import Path

import psutil
import pytest

from cluster.faulty.power import Keeps
from cluster.places import fuse_mount
from cluster.places.networks.async_process import start_piped_process
from tests.cluster.fuse_disk.disk import Disk
from tests.needed import needs
from tests.sampling import first_quick

pytestmark = needs(fuse_mount.unsupported())

SEEDS = range(4)
LIBC = ctypes.CDLL(None, use_errno=True)
NAMES = ("a", "b", "c\udcff", "d", "e", "d/a", "d/e", "e/b")
FLAGS = (os.O_TRUNC, os.O_EXCL, os.O_APPEND, os.O_NOFOLLOW, 0, 0)


@contextlib.asynccontextmanager
async def mounted(folder, **options):
    disk = Disk(folder)
    disk.mount = fuse_mount.Mount(disk.data, disk.home / "disk", **options)
    await disk.mount.start(folder)
    try:
        yield disk
    finally:
        await disk.mount.end()


async def lose_power(disk):
    await disk.mount.cut(Keeps.NOTHING)
    await disk.mount.lose()


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result


def described(status):
    return status.st_mode, status.st_nlink, status.st_uid, None if stat.S_ISDIR(status.st_mode) else status.st_size


def tree(root):
    def content(path):
        return os.readlink(path) if path.is_symlink() else path.is_file() and zlib.crc32(path.read_bytes())

    paths = (Path(folder, name) for folder, *names in os.walk(root) for name in (*names[0], *names[1]))
    return {path.relative_to(root): (path.lstat().st_nlink, content(path)) for path in paths}


class User:
    """Makes seeded calls in one directory. Its files stay open while their names come and go."""

    def __init__(self, root, seed):
        self.root, self.draws = root, random.Random(seed)
        self.files = [os.open(root / "a", os.O_CREAT | os.O_RDWR) for _ in range(4)]

    def step(self, *, syncs=True):
        """Return the name of a call, and its result or error."""
        draw = self.draws
        path, other = (self.root / draw.choice(NAMES) for _ in range(2))
        slot, offset, size = draw.randrange(4), draw.randrange(20_000), draw.randrange(1, 9000)
        file, data, span = self.files[slot], draw.randbytes(size), (ctypes.c_int64(offset), ctypes.c_int64(size))
        lock = struct.pack("hhqqi4x", draw.choice((fcntl.F_WRLCK, fcntl.F_UNLCK)), 0, offset, 0, 0)

        def reopen(path, flags):
            self.files[slot] = os.open(path, flags, 0o640)
            os.close(file)

        def through_map():
            if not stat.S_ISREG((status := os.fstat(file)).st_mode) or status.st_size < size:
                return None
            with mmap.mmap(file, size) as mapped:
                old, mapped[:] = mapped[:], data
            return zlib.crc32(old)

        def set_time():
            os.utime(path, ns=(size, 10**9 * offset + size), follow_symlinks=False)
            return os.lstat(path).st_mtime_ns

        calls = {
            "create": lambda: reopen(path, os.O_CREAT | os.O_RDWR | draw.choice(FLAGS)),
            "open": lambda: reopen(path, draw.choice((os.O_RDONLY, os.O_WRONLY, os.O_RDWR))),
            "tmpfile": lambda: reopen(path, os.O_TMPFILE | os.O_RDWR),
            "write": lambda: os.write(file, data),
            "pwrite": lambda: os.pwrite(file, data, offset),
            "read": lambda: zlib.crc32(os.pread(file, 50_000, size)),
            "mmap": through_map,
            "truncate": lambda: os.truncate(draw.choice((file, path)), offset),
            "fallocate": lambda: checked(LIBC.fallocate(file, draw.choice((0, 1, 3)), *span)),
            "fsync": lambda: syncs and os.fsync(file),
            "flock": lambda: fcntl.flock(file, draw.choice((fcntl.LOCK_EX, fcntl.LOCK_SH)) | fcntl.LOCK_NB),
            "fcntl": lambda: fcntl.fcntl(file, fcntl.F_OFD_SETLK, lock),
            "fstat": lambda: described(os.fstat(file)),
            "lstat": lambda: described(os.lstat(path)),
            "same": lambda: os.path.samestat(os.fstat(file), os.stat(path)),
            "chmod": lambda: os.chmod(file, 0o700 | size & 0o77),
            "utime": set_time,
            "list": lambda: sorted((one.name, one.is_dir(follow_symlinks=False)) for one in os.scandir(path.parent)),
            "mkdir": lambda: os.mkdir(path),
            "rmdir": lambda: os.rmdir(path),
            "unlink": lambda: os.unlink(path),
            "link": lambda: os.link(path, other, follow_symlinks=False),
            "link-open": lambda: checked(LIBC.linkat(-1, b"/proc/self/fd/%d" % file, -1, bytes(path), 0x400)),
            "symlink": lambda: os.symlink(other.name, path),
            "rename": lambda: checked(LIBC.renameat2(-1, bytes(path), -1, bytes(other), draw.choice((0, 0, 1, 2)))),
        }
        name = draw.choice([*calls, "unlink", "unlink", "create"])
        try:
            return name, calls[name]()
        except OSError as problem:
            return name, errno.errorcode[problem.errno]

    def close(self):
        for file in self.files:
            os.close(file)


@pytest.mark.live
@pytest.mark.parametrize(
    "volumes", first_quick([False, pytest.param(True, marks=needs(fuse_mount.unsupported_for_volumes()))], 1)
)
async def test_seeded_calls_have_the_results_of_a_real_directory(tmp_path, volumes):
    disk = Disk(tmp_path, volumes=volumes)
    disk.data.chmod(0o777)
    await disk.mount.start(tmp_path)
    pairs = [(tmp_path / str(seed), disk.data / str(seed)) for seed in SEEDS]
    try:
        for seed, (real, faulty) in zip(SEEDS, pairs, strict=True):
            real.mkdir(), faulty.mkdir()
            with contextlib.closing(User(real, seed)) as model, contextlib.closing(User(faulty, seed)) as user:
                for number in range(500):
                    assert user.step() == model.step(), f"seed {seed}, step {number}"
            assert tree(faulty) == tree(real), f"seed {seed}"
    finally:
        await disk.mount.end()


@pytest.mark.live
@pytest.mark.slow
async def test_a_power_cut_undoes_any_calls_that_follow_it(tmp_path):
    async with mounted(tmp_path) as disk:
        for seed in SEEDS:
            (root := disk.data / str(seed)).mkdir()
            with contextlib.closing(User(root, seed)) as user:
                for _ in range(300):
                    user.step()
                expected = tree(root)
                await disk.mount.cut(Keeps.WRITES)
                (root / "first").touch()  # no write after a lost change is torn
                for _ in range(300):
                    user.step(syncs=False)
            await disk.mount.lose()
            assert tree(root) == expected, f"seed {seed}"


async def test_links_share_locks_and_files_outlive_names_and_holes_are_free(tmp_path):
    async with mounted(tmp_path) as disk:
        (folder := disk.data / "d").mkdir()
        with open(folder / "a", "w+b", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            os.link(folder / "a", folder / "b")
            with open(folder / "b") as link, pytest.raises(BlockingIOError):
                fcntl.flock(link, fcntl.LOCK_EX | fcntl.LOCK_NB)
            (folder / "a").unlink(), (folder / "b").unlink(), folder.rmdir()
            file.write(b"x"), os.fsync(file)
            assert (os.pread(file.fileno(), 9, 0), os.fstat(file.fileno()).st_nlink) == (b"x", 0)
        with open(disk.data / "sparse", "wb", buffering=0) as file:
            os.pwrite(file.fileno(), b"end", 1 << 28), os.fsync(file), file.truncate(20)
        assert psutil.Process(disk.mount._process.pid).memory_info().rss < 1 << 27
        await lose_power(disk)
        with open(disk.data / "sparse", "rb", buffering=0) as file:
            assert (file.seek(0, os.SEEK_DATA), file.read()) == (1 << 28, b"end")


@pytest.mark.live
@pytest.mark.slow
async def test_it_holds_more_files_than_it_may_open(tmp_path):
    async with mounted(tmp_path, start=partial(start_piped_process, "prlimit", "--nofile=100")) as disk:
        with open(disk.data / "old") as deleted:
            (disk.data / "old").unlink()
            for number in range(150):
                (disk.data / str(number)).write_text(str(number))
            assert deleted.read() == "was there"
        assert sum(path.read_text() == path.name for path in disk.data.iterdir()) == 150


def queued_write(file, buffers, offset, flags):
    """Write as `os.pwritev` does, through io_submit(2)."""
    setup, destroy, submit, wait = {"x86_64": (206, 207, 209, 208), "aarch64": (0, 1, 2, 4)}[os.uname().machine]
    context, event, one = ctypes.c_ulong(), (ctypes.c_int64 * 4)(), ctypes.c_long(1)
    address = ctypes.addressof(ctypes.c_char.from_buffer(buffers[0]))
    request = ctypes.c_char_p(struct.pack("12xIH2xIQQq16x", flags, 1, file, address, len(buffers[0]), offset))
    checked(LIBC.syscall(setup, 1, ctypes.byref(context)))
    checked(LIBC.syscall(submit, context, one, ctypes.byref(request)))
    checked(LIBC.syscall(wait, context, one, one, event, None))
    checked(LIBC.syscall(destroy, context))
    return event[2]


async def test_a_synchronous_write_is_durable_however_it_is_made(tmp_path):
    kinds = {"plain": (0, 0), "dsync": (os.O_DSYNC, 0), "sync": (os.O_SYNC, 0), "once": (0, os.RWF_DSYNC)}
    ways = {
        f"{kind}_{write.__name__}_{bool(direct)}": (write, on_open | direct, on_write)
        for kind, (on_open, on_write) in kinds.items()
        for write in (os.pwritev, queued_write)
        for direct in (0, os.O_DIRECT)
    }
    async with mounted(tmp_path) as disk:
        for name in ways:
            (disk.data / name).write_bytes(bytes(4096))  # a write that extends a file is never queued
        await disk.mount.begin_run()
        (page := mmap.mmap(-1, 4096)).write(b"new")
        for name, (write, on_open, on_write) in ways.items():
            file = os.open(disk.data / name, os.O_WRONLY | on_open)
            assert write(file, [page], 0, on_write) == 4096
            os.close(file)
        calls = (await disk.mount.activity()).calls
        await lose_power(disk)
        for name in ways:
            kept = (disk.data / name).read_bytes().startswith(b"new")
            assert (kept, calls.get(f"sync {name}")) == ((False, None) if "plain" in name else (True, 1)), name


@pytest.mark.parametrize("volumes", [False, pytest.param(True, marks=needs("it needs root" if os.geteuid() else None))])
async def test_syncfs_stores_everything_unless_the_disk_says_otherwise_or_a_stranger_calls(tmp_path, volumes):
    async with mounted(tmp_path, volumes=volumes) as disk:
        (disk.data / "old").rename(disk.data / "new")
        with open(disk.data / "new", "wb", buffering=0) as file:
            file.write(b"synced"), checked(LIBC.syncfs(file.fileno())), file.write(b" and not")
        stored = (await disk.mount.activity()).receives_syncfs and not volumes  # this process is in no container
        await lose_power(disk)
        left = {path.name: path.read_text() for path in disk.data.iterdir()}
        assert left == ({"new": "synced"} if stored else {"old": "was there"})
