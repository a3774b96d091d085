"""Writes the starter files of `fencepost new`. They run unchanged, and their comments say what to edit."""

from __future__ import annotations

import json
import keyword
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from fencepost.basics import command_hints
from fencepost.basics.exits import UserError
from fencepost.scenario import schema

TEMPLATES = Path(__file__).parents[2] / "templates" / "new"

#: For each language: the client's files by template, and the lines of the adapter that build and start it.
_PROGRAMS = {
    "java": (
        {"client.java": "MODULE_client/CLASSClient.java"},
        'build: javac -d "$BUILD" MODULE_client/*.java\n'
        'command: java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$BUILD" CLASSClient',
    ),
    "go": (
        {"client.go": "MODULE_client/main.go"},
        'build: go build -o "$BUILD/client" MODULE_client/*.go\ncommand: exec "$BUILD/client"',
    ),
    "php": ({"client.php": "MODULE_client/client.php"}, "command: php MODULE_client/client.php"),
    "node": ({"client.mjs": "MODULE_client/client.mjs"}, "command: node MODULE_client/client.mjs"),
    "rust": (
        {"client.rs": "MODULE_client/src/main.rs", "Cargo.toml": "MODULE_client/Cargo.toml"},
        'build: cargo build --manifest-path MODULE_client/Cargo.toml --target-dir "$BUILD"\n'
        'command: exec "$BUILD/debug/lock-client"',
    ),
    "sh": ({"client.sh": "MODULE_client/client.sh"}, "command: sh MODULE_client/client.sh"),
}
_SOURCES = "sources: [MODULE_client]  # what each run stores; a change here triggers a build"
#: The names that Compose looks for, in its order.
_COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
LANGUAGES = ("python", *_PROGRAMS)


@dataclass(frozen=True, slots=True)
class Skeleton:
    """The files that were written, and the commands to run next."""

    files: tuple[Path, ...]
    next: tuple[str, ...]
    #: Whether the files work before they are edited.
    runs: bool = True


def library(name: str, folder: Path) -> Skeleton:
    """Write a Python adapter for a client library, and a scenario. Raises UserError."""
    module = _module(name)
    return _write(folder, module, {f"{module}.py": _adapter(module, "redis"), f"{module}.yaml": _scenario(module)})


def program(name: str, folder: Path, language: str) -> Skeleton:
    """Write a client in another language, its adapter and a scenario. Raises UserError."""
    if language not in _PROGRAMS:
        raise UserError(f"--language: found {language!r}; expected one of {', '.join(LANGUAGES)}")
    module = _module(name)
    templates, commands = _PROGRAMS[language]
    adapter = f"{module}.yaml"
    files = {
        adapter: _filled("program.yaml", module).replace("COMMANDS", _named(f"{commands}\n{_SOURCES}", module)),
        **{_named(file, module): _filled(template, module) for template, file in templates.items()},
        f"{module}-calm.yaml": _scenario(module).replace(f"library: {module}", f"library: {adapter}"),
    }
    return _write(folder, adapter, files)


def service(name: str, folder: Path, compose: Sequence[Path] = ()) -> Skeleton:
    """Write an adapter for a Compose project and a scenario, and an example project if needed. Raises UserError."""
    module = _module(name)
    for file in compose:
        if not file.is_file():
            raise UserError(f"--compose: {file} {'is not a file' if file.exists() else 'does not exist'}")
    # An adapter's paths are relative to its own directory.
    own = [os.path.relpath(file.parent.resolve() / file.name, folder.resolve()) for file in compose]
    own = own or [file for file in _COMPOSE_FILES if (folder / file).exists()][:1]
    named = json.dumps(own if len(own) > 1 else next(iter(own), "compose.yaml"), ensure_ascii=False)
    client = _filled("service-client.py", module).replace('"compose.yaml"', named)
    if not own:  # the example's release always succeeds
        client = client.replace("# unpromised", "unpromised")
    example = {"compose.yaml": "service-compose.yaml", f"{module}_server.py": "service-server.py"}
    files = {
        **{file: _filled(template, module) for file, template in example.items() if not own},
        f"{module}.py": client,
        f"{module}.yaml": schema.LINK + _filled("service.yaml", module),
    }
    return replace(_write(folder, module, files), runs=not own)


def system(name: str, folder: Path) -> Skeleton:
    """Write a system module, an adapter for it and a scenario. Raises UserError."""
    module = _module(name)
    client = f"{module}_client"
    files = {
        f"{module}.py": _filled("system.py", module),
        f"{client}.py": _adapter(client, f"{module}:{_class(module)}"),
        f"{module}.yaml": _scenario(client).replace(f"{client}-calm", f"{module}-calm"),
    }
    return _write(folder, client, files)


def _module(name: str) -> str:
    module = re.sub(r"[-. ]+", "_", name).lower()
    if not module.isidentifier() or keyword.iskeyword(module):
        raise UserError(f"new: found {name!r}; expected a name of letters, digits and dashes, such as my-lock")
    return module


def _class(module: str) -> str:
    return "".join(part.capitalize() for part in module.split("_") if part) or "Lock"


def _adapter(module: str, server: str) -> str:
    return _filled("library.py", module).replace('server = "redis"', f'server = "{server}"')


def _scenario(module: str) -> str:
    return schema.LINK + _filled("library.yaml", module)


def _filled(template: str, module: str) -> str:
    return _named((TEMPLATES / f"{template}.txt").read_text(), module)


def _named(text: str, module: str) -> str:
    return text.replace("CLASS", _class(module)).replace("MODULE", module)


def write_new(folder: Path, texts: Mapping[str, str]) -> tuple[Path, ...]:
    """Write each text to the file of its name, unless any of them exists, and return the files. Raises UserError."""
    files = tuple(folder / name for name in texts)
    if there := [str(file) for file in files if file.exists()]:
        raise UserError(f"new: {' and '.join(there)} {'exist' if there[1:] else 'exists'} already; nothing was written")
    try:
        for file, text in zip(files, texts.values(), strict=True):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, encoding="utf-8")
            if text.startswith(schema.LINK):
                file.with_name(schema.FILE).write_text(schema.as_json(), encoding="utf-8")
    except OSError as problem:
        raise UserError(f"new: {problem.filename}: {problem.strerror}") from problem
    return files


def _write(folder: Path, adapter: str, texts: Mapping[str, str]) -> Skeleton:
    files = write_new(folder, texts)
    first = [command_hints.command([command, str(folder / adapter)]) for command in ("try", "test")]
    return Skeleton(files, (*first, command_hints.command(["run", str(files[-1])])))
