"""First files for a lock of one's own: they run as they are, and say in comments what to change."""

from __future__ import annotations

import json
import keyword
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from fencepost import invocation
from fencepost.exits import UserError
from fencepost.scenario import schema
from fencepost.store.folders import folder_name

TEMPLATES = Path(__file__).parents[1] / "templates" / "new"


@dataclass(frozen=True, slots=True)
class Skeleton:
    """The files that were written, and what to do with them next."""

    files: tuple[Path, ...]
    next: tuple[str, ...]


def library(name: str, folder: Path) -> Skeleton:
    """An adapter of a client library, and a scenario. Raises UserError."""
    module = _module(name)
    return _write(folder, module, {f"{module}.py": _adapter(module, "redis"), f"{module}.yaml": _scenario(module)})


def system(name: str, folder: Path) -> Skeleton:
    """A service, a client of it, and a scenario. Raises UserError."""
    module = _module(name)
    client = f"{module}_client"
    files = {
        f"{module}.py": _filled("system.py", module),
        f"{client}.py": _adapter(client, f"{module}:{_class(module)}"),
        f"{module}.yaml": _scenario(client).replace(f"{client}-calm", f"{module}-calm"),
    }
    return _write(folder, client, files)


def scenario(name: str, folder: Path) -> Skeleton:
    """A scenario of lockd, and the schema by which editors complete it. Raises UserError."""
    name = re.sub(r"(?<=.)\.ya?ml$", "", name)
    text = (TEMPLATES / "scenario.yaml.txt").read_text(encoding="utf-8").replace("NAME", json.dumps(name))
    written = _write(folder, name, {f"{folder_name(name)}.yaml": text})
    (folder / schema.FILE).write_text(json.dumps(schema.schema(), indent=1), encoding="utf-8")
    file = str(written.files[0])
    files = (*written.files, folder / schema.FILE)
    return Skeleton(files, (invocation.command(["validate", file]), invocation.command(["run", file])))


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
    return _filled("library.yaml", module)


def _filled(template: str, module: str) -> str:
    text = (TEMPLATES / f"{template}.txt").read_text()
    return text.replace("CLASS", _class(module)).replace("MODULE", module)


def _write(folder: Path, adapter: str, texts: Mapping[str, str]) -> Skeleton:
    files = tuple(folder / name for name in texts)
    if there := [str(file) for file in files if file.exists()]:
        raise UserError(f"new: {' and '.join(there)} {'exist' if there[1:] else 'exists'} already: nothing was written")
    try:
        for file, text in zip(files, texts.values(), strict=True):
            file.write_text(text)
    except OSError as problem:
        raise UserError(f"new: {problem.filename}: {problem.strerror}") from problem
    first = [invocation.command([command, str(folder / adapter)]) for command in ("try", "test")]
    return Skeleton(files, (*first, invocation.command(["run", str(files[-1])])))
