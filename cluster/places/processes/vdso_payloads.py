"""The machine code that `vdso_clock` patches into a process, for each processor.

Each payload is position-independent, and is followed by four 64-bit variables: mask, anchor, drift and ahead.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping
from typing import NamedTuple

_X86_64 = bytes.fromhex(
    # clock_gettime(edi, rsi): mov eax,228; syscall; to the end unless it is 0 and bit edi is in the mask;
    "b8e40000000f0585c0755383ff3f774e488b15b9000000480fa3fa7341"
    # rcx = sec * 10^9 + nsec; rax = ((rcx - anchor) * drift >> 20) + rcx + ahead;
    "488b0e4869c900ca9a3b48034e084889c8482b05a300000048f72da4000000480facd0144801c84803059d000000"
    # sec, nsec = divmod(rax, 10^9); return 0
    "4899b900ca9a3b48f7f94889064889560831c0c390"
    # gettimeofday(rdi, rsi), using the code above; the time zone is returned as zeros
    "574883ec104889f24885d2740748c7020000000031ff4889e6e882ffffff488b0c24488b4424084883c4105f4885ff741148890f31d2"
    "b9e803000048f7f14889470831c0c30f1f00"
    # time(rdi), using the code above
    "574883ec1031ff4889e6e849ffffff488b04244883c4105f4885ff7403488907c30f1f8000000000"
)

_ARM64 = bytes.fromhex(
    # clock_gettime(w0, x1): mov w9,w0; mov x8,113; svc 0; cbnz x0,end; cmp w9,63; b.hi end
    "e903002a 280e80d2 010000d4 a00200b5 3ffd0071 68020054"
    # adr x10,variables; ldp x2,x3,[x10]; lsr x2,x2,x9; tbz x2,0,end; ldp x4,x5,[x10,16]
    "0a040010 420d40a9 4224c99a e2010036 441541a9"
    # The true time in ns: ldp x6,x7,[x1]; mov x11,0xca00; movk x11,0x3b9a,lsl 16; madd x6,x6,x11,x7
    "261c40a9 0b4099d2 4b73a7f2 c61c0b9b"
    # The skew: sub x3,x6,x3; mul x7,x3,x4; smulh x3,x3,x4; extr x3,x3,x7,20; add x6,x6,x3; add x6,x6,x5
    "c30003cb 677c049b 637c449b 6350c793 c600038b c600058b"
    # sdiv x2,x6,x11; msub x3,x2,x11,x6; stp x2,x3,[x1]; end: ret
    "c20ccb9a 43980b9b 220c00a9 c0035fd6"
    # gettimeofday(x0, x1): cbz x1,1f; str xzr,[x1]; 1: cbz x0,end; mov x1,x0; mov w0,0
    "410000b4 3f0000f9 a0ffffb4 e10300aa 00008052"
    # mov x12,x30; bl clock_gettime; mov x30,x12; ldr x2,[x1,8]; mov x3,1000; udiv x2,x2,x3; str x2,[x1,8]; ret
    "ec031eaa e1ffff97 fe030caa 220440f9 037d80d2 4208c39a 220400f9 c0035fd6"
)
_JMP, _B, _BTI_C = 0xE9, 0x14000000, 0xD503245F


class Payload(NamedTuple):
    code: bytes
    #: Where the replacement of each vDSO symbol begins in the code. The first symbol is in every vDSO.
    entries: Mapping[str, int]
    #: The alignment that a function needs to be replaced.
    alignment: int
    #: Returns a function's new first bytes, given the distance to its replacement and its own length in bytes.
    jump: Callable[[int, int], bytes]


def _x86_64_jump(distance: int, _length: int) -> bytes:
    return struct.pack("<Bi", _JMP, distance - 5)


def _arm64_jump(distance: int, length: int) -> bytes:
    # With branch protection, a call must land on `bti c`, which other processors ignore. A function that is a single
    # branch was built without that protection.
    landing = struct.pack("<I", _BTI_C) if length > 4 else b""
    return landing + struct.pack("<I", _B | (distance - len(landing)) // 4)


PAYLOADS = {
    "x86_64": Payload(
        _X86_64, {"__vdso_clock_gettime": 0, "__vdso_gettimeofday": 0x60, "__vdso_time": 0xA8}, 8, _x86_64_jump
    ),
    "aarch64": Payload(_ARM64, {"__kernel_clock_gettime": 0, "__kernel_gettimeofday": 0x64}, 4, _arm64_jump),
}
