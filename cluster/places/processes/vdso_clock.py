"""Skews the wall clock of any running process, including static Go programs, without preloading.

Problem. The machine's clock must not change, and libfaketime must be loaded at start-up and does not affect Go.
However, nearly every Linux program reads the time through the vDSO, a page or two of code that the kernel maps into
each process. With ptrace permission, `/proc/PID/mem` can write to a process's private copy of it. From
Linux 7.1 on, only the process's tracer may do so by default, so a write that is refused is repeated as one.

These steps patch a busy process safely:

1. The payload (the real system call, plus the offset) goes into the unused bytes at the end of the vDSO, where no
   thread can be executing. Its variables follow it.
2. The process is stopped. Once no thread is within the first bytes of the clock functions, an eight-byte word
   with a jump to the payload replaces the start of each, and the process resumes. Without that check, a thread could
   resume in the middle of the new instruction.
3. A step is then one aligned eight-byte write, without stopping. A rate change writes three words and briefly stops the
   process.
4. Healing zeroes the variables and leaves the jumps, since removing them would repeat step 2 for no benefit.

The clock reads `real + ahead + ((real - anchor) * drift >> 20)`. Only CLOCK_REALTIME and its coarse variant are skewed,
because programs pass absolute CLOCK_MONOTONIC times to the kernel, which is unaware of the patch.

Direct system calls bypass the vDSO and see the real time.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import platform
import signal
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from cluster.places.processes import tracing
from cluster.places.processes.vdso_payloads import PAYLOADS, Payload

#: The variables after the payload: mask, anchor, drift, ahead.
_VARIABLES = struct.Struct("<Qqqq")
_DRIFT_AT = 16
_AHEAD_AT = 24

#: CLOCK_REALTIME and CLOCK_REALTIME_COARSE, as bits.
_WALL_CLOCKS = 1 << 0 | 1 << 5

_WORD = 8
_DRIFT_UNIT = 1 << 20

#: Explains the EIO that Linux 6.12 and later can be configured to return.
_PROTECTED = "this kernel lets not even a tracer write to code; boot it with proc_mem.force_override=ptrace"
_YAMA = "/proc/sys/kernel/yama/ptrace_scope"

#: The architectures that have a payload.
MACHINES = tuple(PAYLOADS)

#: Stopping takes microseconds, and a thread leaves the first bytes of a function within nanoseconds.
STOP_BUDGET_S = 2.0
STOP_POLL_S = 0.0005
ATTEMPTS_MAX = 100

#: From linux/wait.h.
_WAIT_ALL = 0x40000000

_SIGNED_WORD = struct.Struct("<q")


class VdsoError(Exception):
    """The process's clock cannot be skewed. If there is a remedy, it follows a semicolon."""


class _PrivilegeError(VdsoError):
    """A process with more privileges would have succeeded."""


def supported() -> bool:
    """Return whether this platform supports vDSO patching."""
    return platform.system() == "Linux" and platform.machine() in MACHINES


@functools.cache
def refusal(*, privileged: bool = False) -> str | None:
    """Return why vDSO patching fails on this machine, or None if it works.

    This patches a real child process. Only opening its memory would not be enough, because newer kernels may allow
    writes to data but not to code. With `privileged`, return only a reason that also holds for a privileged process.
    """
    waiting = "print(flush=True); input()"
    child = subprocess.Popen([sys.executable, "-I", "-c", waiting], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert child.stdout is not None
    child.stdout.readline()  # it may have no vDSO until it has started
    try:
        VdsoClock(child.pid).shift(0)
    except _PrivilegeError as problem:
        return None if privileged else str(problem)
    except VdsoError as problem:
        return str(problem)
    else:
        return None
    finally:
        child.kill()
        child.communicate()


@dataclass(frozen=True, slots=True)
class Skew:
    """The variables of the code that is patched into the vDSO.

    `ahead_ns` is the clock's offset at the true time `anchor_ns`. `drift` is its rate minus 1, in units of 2**-20.
    """

    anchor_ns: int = 0
    drift: int = 0
    ahead_ns: int = 0

    def offset_ns(self, real_ns: int) -> int:
        """Return how far the clock is ahead at the true time `real_ns`."""
        return self.ahead_ns + ((real_ns - self.anchor_ns) * self.drift >> 20)

    def changed(self, step_ns: int, rate: float) -> Skew:
        """Return the skew after a step, running at `rate` from now on."""
        now_ns, drift = time.time_ns(), round((rate - 1.0) * _DRIFT_UNIT)
        return Skew(now_ns if drift else 0, drift, self.offset_ns(now_ns) + step_ns)

    def pack(self) -> bytes:
        return _VARIABLES.pack(_WALL_CLOCKS, self.anchor_ns, self.drift, self.ahead_ns)


class VdsoClock:
    """Skews the wall clock of process `pid` by patching its vDSO. Raises VdsoError.

    With `adopt`, an existing patch is taken over, and `skew` is read from it.
    """

    def __init__(self, pid: int, *, adopt: bool = False) -> None:
        if not supported():
            raise VdsoError(f"the vDSO can only be patched on Linux on x86-64 or arm64, not on {platform.machine()}")
        self.pid = pid
        self._base, image = _image(pid)
        payload = PAYLOADS[platform.machine()]
        room = _room(image, payload.code)
        self._code = payload.code
        self._payload = self._base + room
        self._variables = self._payload + len(self._code)
        #: The jump that replaces the start of each function, by the function's address.
        self._jumps = {self._base + at: jump for at, jump in _jumps(image, payload, room).items()}
        self._installed = all(image.startswith(jump, at - self._base) for at, jump in self._jumps.items())
        if self._installed and not adopt:
            raise VdsoError(f"the vDSO of process {pid} is patched already")
        self.skew = Skew(*_VARIABLES.unpack_from(image, room + len(self._code))[1:]) if self._installed else Skew()

    def shift(self, step_ns: int, rate: float = 1.0) -> None:
        """Add `step_ns` to the clock, and let it run at `rate` from now on."""
        self._install()
        self.apply(self.skew.changed(step_ns, rate))

    def restore(self) -> None:
        """Restore the true time. Idempotent."""
        self.apply(Skew())

    def apply(self, skew: Skew) -> None:
        """Replace the clock's skew.

        Only a change that involves drift stops the process. Clock jumps and restoring the true time do not, so they
        also work in a paused container.
        """
        if skew == self.skew:
            return
        self._install()
        if skew.drift == 0 and (self.skew.drift == 0 or skew == Skew()):
            ahead = _SIGNED_WORD.pack(skew.ahead_ns)
            self._write({self._variables + _DRIFT_AT: bytes(_WORD), self._variables + _AHEAD_AT: ahead})
        else:
            with self._stopped():
                self._write({self._variables: skew.pack()})
        self.skew = skew

    def _install(self) -> None:
        if self._installed:
            return
        words = {at: jump + self._read(at, _WORD)[len(jump) :] for at, jump in self._jumps.items()}
        with self._stopped(clear_of=tuple(self._jumps)):
            self._write({self._payload: self._code + Skew().pack(), **words})
        self._installed = True

    @contextlib.contextmanager
    def _stopped(self, clear_of: Sequence[int] = ()) -> Iterator[None]:
        """Keep the process stopped within the block, at a moment when the code at `clear_of` is safe to overwrite.

        That is, no thread is executing inside the eight bytes at any of those addresses. A process that was already
        stopped stays stopped afterwards.
        """
        if _states(self.pid) <= {"T", "t"}:
            if _may_execute_in(self.pid, clear_of):
                raise VdsoError(f"process {self.pid} was stopped in the middle of reading its clock; try again")
            yield
            return
        for _ in range(ATTEMPTS_MAX):
            with _traced(self.pid) if self.pid == 1 else self._signalled():
                if not _may_execute_in(self.pid, clear_of):
                    yield
                    return
            time.sleep(STOP_POLL_S)
        raise VdsoError(
            f"a thread of process {self.pid} was inside a clock function on all {ATTEMPTS_MAX} attempts to patch it"
        )

    @contextlib.contextmanager
    def _signalled(self) -> Iterator[None]:
        try:
            self._stop()
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGCONT)

    def _stop(self) -> None:
        try:
            os.kill(self.pid, signal.SIGSTOP)
        except OSError as problem:
            raise VdsoError(f"process {self.pid} can't be stopped: {problem.strerror}") from problem
        deadline = time.monotonic() + STOP_BUDGET_S
        while not _states(self.pid) <= {"T", "t", "Z"}:
            if time.monotonic() > deadline:
                raise VdsoError(f"process {self.pid} did not stop within {STOP_BUDGET_S:g} s")
            time.sleep(STOP_POLL_S)

    def _write(self, pieces: Mapping[int, bytes]) -> None:
        """Write each piece to its address, in order."""
        with _memory(self.pid) as memory:

            def write() -> bool:
                return all(os.pwrite(memory, data, at) == len(data) for at, data in pieces.items())

            try:
                is_whole = write()
            except OSError:
                is_whole = self._write_as_tracer(write)
            if not is_whole:
                raise VdsoError(f"a write to the memory of process {self.pid} was incomplete")

    def _write_as_tracer(self, write: Callable[[], bool]) -> bool:
        failure = f"the memory of process {self.pid} can't be written"
        if (tracer := tracing.tracer_of(self.pid)) == threading.get_native_id():  # see `_traced`
            raise VdsoError(f"{failure}: {_PROTECTED}")
        if tracer:
            raise VdsoError(f"{failure}: process {tracer} traces it already; detach that debugger")
        try:
            return tracing.as_tracer(self.pid, write)
        except OSError as problem:
            raise _explained(failure, problem) from problem

    def _read(self, address: int, size: int) -> bytes:
        with _memory(self.pid) as memory:
            return os.pread(memory, size, address)


@contextlib.contextmanager
def _traced(pid: int) -> Iterator[None]:
    """Stop all threads with ptrace. A container's first process ignores SIGSTOP from inside its namespace."""
    pending_signals: dict[int, int] = {}
    try:
        while running := {int(thread) for thread in _threads(pid)} - pending_signals.keys():
            for thread in running:
                try:
                    tracing.ptrace(tracing.SEIZE, thread)
                except ProcessLookupError:
                    continue
                except OSError as problem:
                    raise _explained(f"process {pid} can't be stopped", problem) from problem
                with contextlib.suppress(ProcessLookupError):
                    tracing.ptrace(tracing.INTERRUPT, thread)
                _, status = os.waitpid(thread, _WAIT_ALL)
                # A signal may arrive before the interrupt does, and must still be delivered.
                pending_signals[thread] = 0 if status >> 16 else os.WSTOPSIG(status)
        yield
    finally:
        for thread, number in pending_signals.items():
            with contextlib.suppress(OSError):  # it has been killed
                tracing.ptrace(tracing.DETACH, thread, number)


@contextlib.contextmanager
def _memory(pid: int) -> Iterator[int]:
    try:
        memory = os.open(f"/proc/{pid}/mem", os.O_RDWR | os.O_CLOEXEC)
    except OSError as problem:
        raise _explained(f"the memory of process {pid} can't be opened", problem) from problem
    try:
        yield memory
    except OSError as problem:
        raise VdsoError(f"the memory of process {pid} can't be read: {problem.strerror}") from problem
    finally:
        os.close(memory)


def _explained(failure: str, problem: OSError) -> VdsoError:
    """Return the error for a failed access to a process, with the remedy that applies to this user and kernel."""
    if problem.errno == errno.EIO:
        return VdsoError(f"{failure}: {_PROTECTED}")
    failure = f"{failure}: {problem.strerror}"
    if not isinstance(problem, PermissionError):
        return VdsoError(failure)
    with contextlib.suppress(OSError), open(_YAMA) as scope:
        if scope.read().strip() == "3":
            return VdsoError(f"{failure}; reboot with kernel.yama.ptrace_scope below 3, which forbids all tracing")
    if os.geteuid() == 0:
        return _PrivilegeError(f"{failure}; grant CAP_SYS_PTRACE, and allow ptrace in seccomp, AppArmor or SELinux")
    return _PrivilegeError(f"{failure}; run as root, or sysctl kernel.yama.ptrace_scope=0")


def _image(pid: int) -> tuple[int, bytes]:
    """Return the address and contents of a process's vDSO."""
    try:
        with open(f"/proc/{pid}/maps") as maps:
            line = next((line for line in maps if line.rstrip().endswith("[vdso]")), None)
    except OSError as problem:
        raise VdsoError(f"cannot read the memory map of process {pid}: {problem.strerror}") from problem
    if line is None:
        raise VdsoError(f"process {pid} has no vDSO (a kernel thread, or one that has exited?)")
    start, end = (int(part, 16) for part in line.split()[0].split("-"))
    with _memory(pid) as memory:
        image = os.pread(memory, end - start, start)
    if not image:
        raise VdsoError(f"process {pid} has exited")
    return start, image


def exited(pid: int) -> bool:
    """Return whether the process has no address space any more."""
    try:
        with open(f"/proc/{pid}/statm") as sizes:
            return sizes.read().startswith("0 ")
    except OSError:
        return True


def _room(image: bytes, code: bytes) -> int:
    """Return the offset for the injected code at the end of the vDSO. Raises VdsoError if that space is in use."""
    at = (len(image) - len(code) - _VARIABLES.size) // 16 * 16
    sections_at, section_size, section_count = (
        *struct.unpack_from("<Q", image, 40),
        *struct.unpack_from("<HH", image, 58),
    )
    here = image[at:]
    if at < sections_at + section_size * section_count or (any(here) and not here.startswith(code)):
        raise VdsoError("the vDSO of this kernel has no room for the clock patch")
    return at


def _jumps(image: bytes, payload: Payload, room: int) -> dict[int, bytes]:
    """Return the jumps to a payload at `room`, by the offset of their function. All vDSO symbols are dynamic."""
    sections_at, size, count = *struct.unpack_from("<Q", image, 40), *struct.unpack_from("<HH", image, 58)
    sections = [struct.unpack_from("<IIQQQQIIQQ", image, sections_at + size * number) for number in range(count)]
    symbols = next((section for section in sections if section[1] == 11), None)  # SHT_DYNSYM
    if symbols is None:
        raise VdsoError("the vDSO of this kernel has no symbol table")
    names_at = sections[symbols[6]][4]
    found: dict[str, tuple[int, bytes]] = {}
    for at in range(symbols[4], symbols[4] + symbols[5], 24):
        name_at, _, _, _, value, length = struct.unpack_from("<IBBHQQ", image, at)
        name = image[names_at + name_at : image.index(b"\0", names_at + name_at)].decode(errors="replace")
        if name in payload.entries:
            jump = payload.jump(room + payload.entries[name] - value, length)
            if value % payload.alignment or length < len(jump):
                raise VdsoError(f"{name} of this kernel's vDSO can't be replaced by one aligned write")
            found[name] = value, jump
    if next(iter(payload.entries)) not in found:
        raise VdsoError("the vDSO of this kernel has no clock_gettime")
    return dict(found.values())


def _states(pid: int) -> set[str]:
    """Return the scheduler states of the process's threads."""
    states = set()
    for thread in _threads(pid):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/stat") as stat:
            states.add(stat.read().rpartition(")")[2].split()[0])
    if not states:
        raise VdsoError(f"process {pid} has exited")
    return states


def _may_execute_in(pid: int, addresses: Sequence[int]) -> bool:
    """Return whether a thread of the stopped process may be executing inside the 8 bytes at any of the addresses."""
    if not addresses:
        return False
    for thread in _threads(pid):
        try:
            with open(f"/proc/{pid}/task/{thread}/syscall") as syscall:
                fields = syscall.read().split()
        except OSError:
            continue
        if fields[0] == "running":
            return True
        counter = int(fields[-1], 16)
        if any(address < counter < address + _WORD for address in addresses):
            return True
    return False


def _threads(pid: int) -> list[str]:
    try:
        return os.listdir(f"/proc/{pid}/task")
    except OSError:
        return []
