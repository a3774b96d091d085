"""Quotes commands so that they survive any login shell.

sshd passes a command to the user's shell (`SHELL -c COMMAND`), which need not be POSIX. csh and tcsh expand `!` inside
quotes and end quotes at a newline; fish interprets backslashes inside them. The login shell therefore only runs `sh`,
and the real command is an argument in which every special byte is octal-escaped.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

_USUAL = re.compile(rb"[^A-Za-z0-9_./:=,@%+ -]")


def for_any_shell(command: Sequence[str]) -> str:
    plain = _USUAL.sub(lambda byte: b"\\0%03o" % byte[0][0], shlex.join(command).encode(errors="surrogateescape"))
    return f"""sh -c 'eval "exec $(printf %b "$0")"' '{plain.decode()}'"""
