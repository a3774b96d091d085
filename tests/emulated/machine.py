"""An emulated arm64 machine with Debian's kernel, cgroup v2, Docker and this checkout. It has no network device.

Its clock counts instructions, so its timeouts hold however little CPU time the emulator gets.
"""

from __future__ import annotations

import lzma
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from cluster.venvs import cache

CHECKOUT = Path(__file__).parents[2]
DEBIAN_PACKAGES = (
    "linux-image-arm64,busybox-static,python3,iproute2,nftables,iptables,fuse3,docker.io,redis-server,util-linux,dash,"
    "coreutils,libc-bin,base-files,mount"
)
LIBRARIES = ("pytest", "pytest-asyncio", "docker", "msgspec", "psutil", "packaging", "pyyaml", "paramiko", "uv")
BOOT_MODULES = ("virtio_mmio", "virtio_blk", "ext4")
EXTRACT = ("--variant=extract", "--skip=check/qemu", "--arch=arm64")
MIRROR = "http://deb.debian.org/debian"


def call(*command: object, **options) -> str:
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def debian() -> Path:
    """Return the cached root file system, without this checkout."""
    locked = (CHECKOUT / "requirements-dev.lock").read_text()
    pins = [line.split()[0] for line in locked.splitlines() if line.partition("==")[0] in LIBRARIES]
    root = cache.cache_folder() / "emulated" / cache.key(DEBIAN_PACKAGES, pins)
    with cache.locked(root):
        if not (root / "complete").exists():
            shutil.rmtree(root, ignore_errors=True)
            call("mmdebstrap", *EXTRACT, f"--include={DEBIAN_PACKAGES}", "bookworm", root)
            _configure(root, pins)
            (root / "complete").touch()
    return root


def newest_kernel() -> Path:
    """Return a directory with the kernel of Debian's stable backports and its modules, as of this month."""
    root = cache.cache_folder() / "emulated" / f"kernel-{time.strftime('%Y-%m')}"
    with cache.locked(root):
        if not (root / "complete").exists():
            shutil.rmtree(root, ignore_errors=True)
            sources = (f"deb {MIRROR} {suite} main" for suite in ("stable", "stable-backports"))
            call("mmdebstrap", *EXTRACT, "--include=linux-image-arm64/stable-backports", "stable", root, *sources)
            if not (root / "lib").exists():
                (root / "lib").symlink_to("usr/lib")
            _index_modules(root)
            (root / "complete").touch()
    return root


def _index_modules(root: Path) -> None:
    """Remove the drivers of absent hardware, unpack the other modules, and record their dependencies."""
    (modules,) = root.glob("lib/modules/*")
    drivers = [one for one in modules.glob("kernel/drivers/*/") if one.name not in ("virtio", "block", "net")]
    for unused in (*drivers, *modules.glob("kernel/drivers/net/*/"), *modules.glob("dtb"), modules / "kernel/sound"):
        shutil.rmtree(unused)
    for packed in list(modules.rglob("*.ko.xz")):
        packed.with_suffix("").write_bytes(lzma.decompress(packed.read_bytes()))
        packed.unlink()
    call("depmod", "--basedir", root, modules.name)


def _configure(root: Path, pins: Sequence[str]) -> None:
    """Do the work of the packages' scripts, which this processor cannot run, and add the Python libraries."""
    _index_modules(root)
    for unused in ("usr/share/doc", "usr/share/locale"):
        shutil.rmtree(root / unused)
    (root / "usr/sbin/iptables").symlink_to("iptables-nft")
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    site = root / "usr/lib/python3/dist-packages"
    target = ("--python-version=3.11", "--python-platform=aarch64-manylinux_2_28", "--link-mode=copy")
    call(sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, "--target", site, *target, *pins)
    call(sys.executable, "-m", "compileall", "-q", site, root / "usr/lib/python3.11")


def _initramfs(root: Path, folder: Path) -> Path:
    (modules,) = root.glob("lib/modules/*")
    listed = call("modprobe", "-d", root, "-S", modules.name, "--show-depends", "--all", *BOOT_MODULES).split()
    files = [Path(word) for word in dict.fromkeys(listed) if word.endswith(".ko")]
    folder.mkdir()
    for file in (*files, root / "bin/busybox"):
        shutil.copy(file, folder)
    steps = [f"insmod /{file.name}" for file in files]
    steps += ["mkdir -p /dev /new", "mount -t devtmpfs dev /dev", "mount -t ext4 /dev/vda /new"]
    script = "".join(f"/busybox {step}\n" for step in steps)
    start = "exec /busybox switch_root /new /bin/busybox sh /opt/tests/emulated/init.sh"
    (folder / "init").write_text(f"#!/busybox sh\n{script}{start}\n")
    (folder / "init").chmod(0o755)
    archive = folder.with_suffix(".cpio")
    call(
        "cpio",
        "--quiet",
        "-oH",
        "newc",
        "-O",
        archive,
        input="\n".join(one.name for one in folder.iterdir()),
        cwd=folder,
    )
    return archive


def run(command: Sequence[str], folder: Path, kernel: Path | None = None, *, docker: bool = True) -> str:
    """Boot, run the command in a copy of the checkout, and return the console's output, which `folder` also gets."""
    base, root, disk, console = debian(), folder / "root", folder / "disk", folder / "console.log"
    call("cp", "--archive", *["--link"] * (base.stat().st_dev == folder.stat().st_dev), base, root)
    if kernel is not None:
        shutil.rmtree(root / "lib/modules")
        shutil.copytree(kernel / "lib/modules", root / "lib/modules", symlinks=True)
    kernel = kernel or base
    image, *_ = *kernel.glob("lib/modules/*/vmlinuz"), *kernel.glob("boot/vmlinuz-*")
    initramfs = _initramfs(root, folder / "initramfs")
    call(sys.executable, "-m", "compileall", "-q", CHECKOUT / "cluster", CHECKOUT / "nemesis")
    for package in ("checker", "cluster", "nemesis", "tests"):
        shutil.copytree(CHECKOUT / package, root / "opt" / package)
    entrypoint = (CHECKOUT / ".devcontainer/entrypoint.sh").read_text() if docker else 'exec "$@"'
    (root / "entrypoint.sh").write_text(entrypoint)
    (root / "command").write_text(shlex.join(command))
    (root / "image").mkdir()
    call("cp", "--archive", "--link", "bin", "etc", "lib", "opt", "sbin", "usr", "image", cwd=root)
    call("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal,^metadata_csum", "-d", root, disk, "2G")
    shutil.rmtree(root)
    try:
        call(
            *("qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a72", "-m", "2G", "-icount", "shift=0"),
            *("-nic", "none", "-display", "none", "-serial", f"file:{console}", "-no-reboot"),
            *("-kernel", image, "-initrd", initramfs),
            *("-append", "console=ttyAMA0 quiet panic=-1 apparmor=0 mitigations=off cryptomgr.notests"),
            *("-drive", f"file={disk},format=raw,if=none,id=root,cache=unsafe"),
            *("-device", "virtio-blk-device,drive=root"),
        )
    finally:
        disk.unlink()
    return console.read_text(errors="replace")
