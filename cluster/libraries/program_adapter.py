"""Lock clients that are external programs: their YAML description, their build and their environment."""

from __future__ import annotations

import contextlib
import functools
import glob
import hashlib
import json
import math
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from string import Template
from typing import Any

from cluster import code_identity, redaction, registry, secret_forms, venvs
from cluster.code_identity import Subject
from cluster.venvs import cache

RUNTIME = Path(__file__).with_name("runtime")
BUILD_BUDGET_S = 1800.0
VERSION_BUDGET_S = 60.0
#: Compilers put the cause first, and build tools put it last.
OUTPUT_LINES_AT_EACH_END = 20
COMMAND_NOT_FOUND = 127

_IN_PATH = r"""[^\s"':;=]"""
_WORD_BREAK = re.compile(r"[\s\"';:=]+")
_VERSION = re.compile(r"\d+(?:\.\d+)+(?:[-+][\w.]+)?")


@dataclass(frozen=True, slots=True)
class Program:
    """A program adapter, as described by the YAML `file`. Its commands run with `sh` in that file's directory."""

    file: Path
    library: str
    command: str
    calls: frozenset[str]
    build: str | None = None
    #: A version number, or a command that prints one.
    version: str | None = None
    source_patterns: tuple[str, ...] = ()
    env: tuple[tuple[str, str], ...] = ()
    #: If not None, `command` runs another command under a lock, and these are the options of `command_wrapper`.
    wrapper_options: tuple[str, ...] | None = None
    #: The release that `--subject` put into the command.
    artefact: Path | None = None

    def with_artefact(self, file: Path) -> Program:
        """Return a copy of the program that runs the release artefact `file`.

        `file` replaces each path in the command whose base name is the same as its own.
        """

        def quoted(match: re.Match[str]) -> str:
            quote = next((mark for mark in "\"'" if match.string.count(mark, 0, match.start()) % 2), "")
            return quote + shlex.quote(str(file)) + quote

        path = re.compile(rf"(?<!{_IN_PATH})(?:{_IN_PATH}*/)?{re.escape(file.name)}(?!{_IN_PATH})")
        if not file.is_file() or not path.search(self.command):
            return self
        # Any other way to read the version would describe the working copy.
        version = path.sub(quoted, self.version) if self.version and path.search(self.version) else None
        return replace(self, command=path.sub(quoted, self.command), version=version, artefact=file)

    @property
    def build_folder(self) -> Path:
        """The directory `$BUILD`. It survives changes to the sources, so that compilers can work incrementally."""
        name = hashlib.sha256(json.dumps([str(self.file.parent), self.build, self.env]).encode()).hexdigest()[:16]
        return venvs.cache_folder() / "programs" / name

    def sources(self) -> list[Path]:
        """Return the YAML file and the files that make up the program."""
        folder = self.file.parent
        if self.source_patterns:
            roots = [folder / name for one in self.source_patterns for name in matches(one, folder)]
        elif self.build is not None:
            roots = [folder]
        else:
            named = [folder / word for word in _WORD_BREAK.split(self.command) if os.path.isfile(folder / word)]
            local = [path for path in named if path.is_relative_to(folder)]
            roots = [*local, *(one for path in local if path.suffix for one in path.parent.glob(f"*{path.suffix}"))]
        files = (file for root in roots for file in (code_identity.source_files(root) if root.is_dir() else [root]))
        return sorted({self.file, *(Path(os.path.normpath(file)) for file in files)})

    def named_files(self) -> set[Path]:
        """Return the paths that the commands mention, directly or by a pattern."""
        folder, words = self.file.parent, _WORD_BREAK.split(f"{self.command} {self.build or ''}")
        relative = (word for word in words if word and not os.path.isabs(word) and "**" not in word)
        return {Path(os.path.normpath(folder / name)) for word in relative for name in matches(word, folder)}

    def argv(self) -> list[str]:
        python = [sys.executable, "-I", "-S"]
        if self.wrapper_options is None:
            return [*python, str(RUNTIME / "subreaper.py"), "sh", "-c", self.command]
        wrapper = [*python, str(RUNTIME / "command_wrapper.py"), *self.wrapper_options, "--", self.command]
        return [*python, str(RUNTIME / "subreaper.py"), *wrapper]

    def environment(self, server: Mapping[str, Any] | None = None) -> dict[str, str]:
        """Return the environment variables to add for the program.

        Each scalar attribute of `server` becomes a variable, such as LOCK_HOST for `host`.
        """
        variables = {"BUILD": str(self.build_folder)}
        if server is not None:
            variables |= {
                **{f"LOCK_{name.upper()}": _text(one) for name, one in server.items() if not isinstance(one, list)},
                "LOCK_SERVER": _address(server),
                "LOCK_SERVERS": ",".join(map(_address, server["nodes"])),
                "LOCK_LEASE_MS": str(math.ceil(server["lease_s"] * 1000)),
            }
        known = {**os.environ, **variables}
        own = {name: Template(value).safe_substitute(known) for name, value in self.env}
        used = (name for _, value in self.env for name in Template(value).get_identifiers() if name in os.environ)
        # A literal value is in the adapter, which is stored as it is.
        expanded = ((name, own[name]) for name, value in self.env if own[name] != value)
        for name, value in (*expanded, *((name, known[name]) for name in used)):
            if secret_forms.is_clear(name, value):
                redaction.register(value, suspected=True)
        return own | variables


def matches(pattern: str, folder: Path) -> list[str]:
    return [pattern] if os.path.exists(folder / pattern) else glob.glob(pattern, root_dir=folder, recursive=True)


def _text(value: object) -> str:
    """Format a value for an environment variable.

    None and False are empty rather than unset, so that no value is inherited from the user's environment.
    """
    return "" if value is None or value is False else "1" if value is True else str(value)


def _address(node: Mapping[str, Any]) -> str:
    return f"[{node['host']}]:{node['port']}" if ":" in node["host"] else f"{node['host']}:{node['port']}"


def prepare(program: Program, say: Callable[[str], object]) -> Subject:
    """Build the program if its sources changed, and return its identity. Raises venvs.InstallError."""
    # Clients' hosts have a private /tmp, of which only directories on the search path remain visible.
    registry.extend_import_path(program.file.parent, program.build_folder, (program.artefact or program.file).parent)
    try:
        _require_tool(program)
        if program.build is not None:
            _build(program, program.build, say)
        if program.artefact is not None:
            return _identify(program, code_identity.digest(program.artefact))
        return _identify(program, code_identity.combined(_digests(program).items()))
    except OSError as problem:
        raise venvs.InstallError(f"{program.file.name} cannot be prepared: {problem}") from problem


@functools.cache
def _identify(program: Program, digest: str) -> Subject:
    version = program.version
    if version is not None and not version.removeprefix("v")[:1].isdigit():
        output = _run(program, "version", version, VERSION_BUDGET_S).strip()
        version = found[0] if (found := _VERSION.search(output)) else output.partition("\n")[0][:80] or None
    return Subject(
        "program", program.library, version, digest, *code_identity.commit_of(program.artefact or program.file.parent)
    )


@functools.cache
def _require_tool(program: Program) -> None:
    """Fail before a server starts if the command begins with the name of a program that is not installed."""
    tool = re.match(r"(?:exec\s+)?([\w.+-]+)(?:\s|$)", program.command)
    if tool is not None and shutil.which(tool[1]) is None:
        # The shell also knows its built-in commands, and the PATH from `env`.
        _run(program, "command", f"type {tool[1]} || exit {COMMAND_NOT_FOUND}", VERSION_BUDGET_S)


def _digests(program: Program) -> dict[str, str]:
    return {os.path.relpath(file, program.file.parent): code_identity.digest(file) for file in program.sources()}


def _build(program: Program, command: str, say: Callable[[str], object]) -> None:
    """Run the build command, unless the sources are unchanged since the last build.

    Only the latest build is remembered, because a build may overwrite its output inside the source directory.
    """
    folder, project = program.build_folder, program.file.parent
    stamp = folder / "fencepost-build.json"

    def inputs() -> dict[str, str]:
        return {name: digest for name, digest in _digests(program).items() if name != program.file.name}

    folder.mkdir(parents=True, exist_ok=True)
    (folder / "CACHEDIR.TAG").write_text("Signature: 8a477f597d28d172789f06886806bc55\n")
    with cache.locked(folder):
        before, entries, outputs = inputs(), set(os.listdir(project)), []
        with contextlib.suppress(FileNotFoundError, ValueError):
            built, outputs = json.loads(stamp.read_text())
            if built == before and entries.issuperset(outputs):
                return
        stamp.write_text(json.dumps([None, outputs]))
        say(f"building {program.file.name}: {command}")
        _run(program, "build", command, BUILD_BUDGET_S)
        outputs = [name for name in os.listdir(project) if name not in entries or name in outputs]
        # A source that was edited during the build keeps its old digest, so the next run builds again.
        read = {name: digest for name, digest in before.items() if Path(name).parts[0] not in outputs}
        stamp.write_text(json.dumps([{**inputs(), **read}, outputs]))


def _run(program: Program, field: str, command: str, budget_s: float) -> str:
    """Run a shell command from the adapter's YAML `field`, and return its output. Raises venvs.InstallError.

    The output is collected in a file, because a daemon that a build starts would keep a pipe open.
    """
    where = f"{program.file.name}: `{field}`"
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(
            ["sh", "-ec", command],
            cwd=program.file.parent,
            env={**os.environ, **program.environment()},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            code = process.wait(budget_s)
        except subprocess.TimeoutExpired:
            raise venvs.InstallError(f"{where} did not finish within {budget_s:g} s") from None
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        log.seek(0)
        output = redaction.redact(log.read().decode(errors="replace"))
    if code == 0:
        return output
    lines = output.splitlines()
    if len(lines) > 2 * OUTPUT_LINES_AT_EACH_END:
        lines[OUTPUT_LINES_AT_EACH_END:-OUTPUT_LINES_AT_EACH_END] = ["..."]
    cause = "needs a tool that is not installed or not on PATH" if code == COMMAND_NOT_FOUND else f"exited with {code}"
    raise venvs.InstallError("\n  ".join([f"{where} {cause}:", *lines]))
