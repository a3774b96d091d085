"""Searches a store, a finding or an audit for secrets, before it is published.

A run masks the values that it knows. Afterwards they may be unknown, so this search also goes by names and forms. It
cannot prove that there is no secret, and says what it looked for.
"""

from __future__ import annotations

import contextlib
import html
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from cluster import redaction, secret_forms
from cluster.plurals import counted
from fencepost.basics import secret_files
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import ScenarioError, read
from fencepost.scenario.replay_code_lookup import stored_compose_file

ADVICE = "if this output was published, replace the secret"
CHUNK_BYTES = 4_000_000
#: Only this much on either side of a marker is examined, because reports have very long lines.
CONTEXT_BYTES = 600

_TEXT_SUFFIXES = (".log", ".json", ".jsonl", ".html", ".xml", ".md", ".txt", ".yaml", ".yml")
#: Whatever `secret_forms.in_output` recognizes contains one of these, in some case.
_MARKERS = (
    *(b"passw", b"passph", b"pass=", b"requirepass", b"masterauth", b"cli_auth", b"secret", b"apikey", b"@"),
    *(joint + word for joint in (b"_", b"-") for word in (b"pass", b"pw", b"key", b"token")),
)


@dataclass
class Search:
    """The result of a search. `found` has each suspicious file with the reason, which never quotes the secret."""

    found: list[tuple[Path, str]] = field(default_factory=list)
    texts: int = 0
    unreadable: int = 0

    @property
    def scope(self) -> str:
        return (
            f"searched the stored code for key and password files, and {counted(self.texts, 'log or report file')} for "
            "passwords in URLs, options and named settings, and for the secrets known here; other secrets are not "
            "recognized" + (f"; {counted(self.unreadable, 'file')} could not be read" if self.unreadable else "")
        )


def search(outputs: Sequence[Path]) -> Search:
    """Search the directories, also for the registered secrets and those of the environment.

    No file outside them is read, because they may come from someone else.
    """
    redaction.register_environment()
    result = Search()
    for parent, folders, files in (step for output in outputs for step in os.walk(output)):
        run, texts = RunFolder(Path(parent)), [Path(parent, name) for name in sorted(files)]
        folders.sort()
        if run.versions.name in files and run.code.name in folders and not run.code.is_symlink():
            folders.remove(run.code.name)
            result.found += _in_code(run)
            if not stored_compose_file(run).parent.is_symlink():
                texts.append(stored_compose_file(run))
        for file in texts:
            if file.suffix in _TEXT_SUFFIXES and file.is_file() and not file.is_symlink():
                try:
                    why = _in_text(file)
                except OSError:
                    result.unreadable += 1
                    continue
                result.texts += 1
                result.found += [(file, why)] if why else []
    result.found = list(dict(result.found).items())
    return result


def _in_text(file: Path) -> str | None:
    with file.open("rb") as opened:
        data = b""
        while chunk := opened.read(CHUNK_BYTES):
            data = data[-2 * CONTEXT_BYTES :] + chunk
            if redaction.discloses(data):
                return "contains a secret of this environment or project"
            for passage in _passages(data):
                if any(secret_forms.in_output(html.unescape(passage) if file.suffix in (".html", ".xml") else passage)):
                    return "seems to contain a password"
    return None


def _passages(data: bytes) -> set[str]:
    """Return the parts of lines that surround a marker."""
    lower, passages = data.lower(), set()
    for marker in _MARKERS:
        at = lower.find(marker)
        while at >= 0:
            start = max(at - CONTEXT_BYTES, 0)
            start = max(start, data.rfind(b"\n", start, at) + 1)
            end = line_end if (line_end := data.find(b"\n", at, at + CONTEXT_BYTES)) >= 0 else at + CONTEXT_BYTES
            passages.add(data[start:end].decode(errors="replace"))
            at = lower.find(marker, min(end, at + CONTEXT_BYTES // 2))
    return passages


def _in_code(run: RunFolder) -> Iterator[tuple[Path, str]]:
    password_file = _password_file(run)
    for parent, _, files in os.walk(run.code):
        for file in (Path(parent, name) for name in sorted(files)):
            if file.is_symlink() or not file.is_file():
                continue
            with contextlib.suppress(OSError):
                if file.name == password_file:
                    yield file, "has the name of the scenario's password_file"
                elif (why := secret_files.suspicion(file)) is not None:
                    yield file, why


def _password_file(run: RunFolder) -> str | None:
    for file in (run.repro, run.scenario):
        with contextlib.suppress(OSError, ScenarioError):
            # Parsing every scenario of a large store would be slow.
            if b"password_file" in file.read_bytes() and (path := read(file).auth.password_file) is not None:
                return Path(path).name
    return None
