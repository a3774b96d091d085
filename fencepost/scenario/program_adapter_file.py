"""Reads YAML adapters, which describe a client program or a command that wraps another in a lock, such as flock."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, get_args

import yaml

from checker import promises
from cluster import redaction
from cluster.libraries import adapter_metadata
from cluster.libraries.adapter_metadata import CLOCKS, CLUSTER_FIELDS, NEEDED_CALLS, OPTIONAL_CLAIMS, SAFE_FOR, Adapter
from cluster.libraries.program_adapter import Program, matches
from cluster.libraries.runtime.command_wrapper import PLACEHOLDERS, SUBSTITUTION
from cluster.registry import UnknownNameError
from fencepost.scenario.syntax.value_parsers import log_patterns
from fencepost.scenario.syntax.yaml_document import (
    Fields,
    InvalidValueError,
    Item,
    ScenarioError,
    choice,
    has_any_field,
    one_of,
    open_yaml,
)
from fencepost.scenario.syntax.yaml_parsing import RECURSIVE

SUFFIXES = (".yaml", ".yml")
FIELDS = (
    *("server", "command", "build", "sources", "calls", "promises", "unpromised", "safe_for", "name", "version", "env"),
    *("wrap", "refused", "token", "fail_on_log", *CLUSTER_FIELDS),
)
OPTIONAL_CALLS = ("renew", "held", "token", "acquire_shared", "lost")


def find(name: str, folders: Sequence[Path]) -> Adapter:
    """Return the Python or YAML adapter with this name. Without a suffix, Python wins. Raises UnknownNameError."""
    stem, _, variant = name.rpartition(":") if re.search(r":\w+$", name) else (name, "", "")
    if stem.lower().endswith(SUFFIXES):
        for folder in folders:
            if (file := folder / Path(stem).expanduser()).is_file():
                return read(name, file, variant)
        raise adapter_metadata.NoSuchAdapterError(
            f"there is no {stem} in {', '.join(dict.fromkeys(map(str, folders)))}"
        )
    try:
        return adapter_metadata.find(name, folders)
    except adapter_metadata.NoSuchAdapterError:
        for file in (folder / f"{stem}{suffix}" for folder in folders for suffix in SUFFIXES):
            if file.is_file() and not _is_scenario(file):
                return read(name, file, variant)
        raise


def is_adapter(file: Path) -> bool:
    """Return whether a YAML file has a field that only an adapter has."""
    return has_any_field(file, "command", "wrap", "variants", "server") and not _is_scenario(file)


def _is_scenario(file: Path) -> bool:
    return has_any_field(file, "workload", "scenarios")


def read(name: str, file: Path, variant: str = "") -> Adapter:
    """Read a program adapter. Raises UnknownNameError listing every problem in the file."""
    if _is_scenario(file):
        raise UnknownNameError(f"{file} is a scenario or a suite; an adapter has `server` and `command`")
    try:
        root = open_yaml(file, "an adapter")
        fields = root.fields((*FIELDS, "variants"))
        variants: dict[str, Fields] = fields.get("variants", _variants, {})
        if variant in variants:
            fields = replace(fields, items=fields.items | variants[variant].items)
        elif variant:
            root.document.finish()  # a mistake in `variants` is the better explanation
            raise InvalidValueError(f"no variant {variant!r}", choice(variant, variants) if variants else "`variants`")
        found = _adapter(name, file.resolve(), fields)
        root.document.finish()
    except InvalidValueError as problem:
        raise UnknownNameError(f"{file}: found {problem.found}; expected {problem.remedy}") from None
    except ScenarioError as problem:
        raise UnknownNameError(str(problem)) from None
    return replace(found, module=f"{found.module}:{variant}") if variant else found


def _variants(item: Item) -> dict[str, Fields]:
    names = [key.text("a name") for key, _ in item.pairs("a mapping such as {NAME: {command: ...}}")]
    if wrong := [name for name in names if not name.isidentifier()]:
        raise InvalidValueError(repr(wrong[0]), "a name of letters, digits and underscores")
    return {name: one.fields(FIELDS) for name, one in item.fields(names).items.items()}


def _adapter(name: str, file: Path, fields: Fields) -> Adapter:
    wraps = "wrap" in fields
    for field in ("command", "calls") if wraps else ("refused", "token"):
        if field in fields:
            fields.document.add_problem(field, f"this field {'with' if wraps else 'without'} `wrap`", f"no `{field}`")
    promised: dict[str, Any] = fields.get("promises", _promises, {})
    calls = {*NEEDED_CALLS, *fields.get("calls", _some_of((*OPTIONAL_CALLS, *NEEDED_CALLS)), ())}
    unpromised: tuple[str, ...] = fields.get("unpromised", _some_of((*OPTIONAL_CLAIMS, CLOCKS)), ())
    if "token" in fields or promised.get("tokens", "none") != "none":
        calls.add("token")
    if wraps:
        command = fields.get("wrap", _wrapped, "")
        calls.add("lost")
        promised.setdefault("lease", "session")
        unpromised = (*unpromised, "answers", *([] if "{wait_" in command else ["timely"]))
    else:
        command = fields.need("command", _command, "", "the command that starts the client, or `wrap`")
    program = Program(
        file,
        library=fields.get("name", _text, file.stem),
        command=command,
        calls=frozenset(calls),
        build=fields.get("build", _command, None),
        version=fields.get("version", _command, None),
        source_patterns=fields.get("sources", lambda item: item.each("paths", partial(_source, file.parent)), ()),
        env=fields.get("env", _environment, ()),
        wrapper_options=_wrapper_options(fields) if wraps else None,
    )
    return Adapter(
        name,
        file,
        root=file.parent,
        module=file.name,
        class_name=file.stem,
        server=fields.get("server", _text, None),
        packages=(),
        promises=promised,
        can=frozenset("held" if call == "lost" else call for call in calls),
        unpromised=unpromised,
        form="program",
        safe_for=fields.get("safe_for", _some_of(SAFE_FOR), ()),
        program=program,
        fail_on_log=fields.get("fail_on_log", log_patterns, ()),
        cluster={name: _plain(fields.items[name]) for name in CLUSTER_FIELDS if name in fields},
    )


def _plain(item: Item) -> Any:
    """Return the value as lists, dictionaries and strings."""
    try:
        return yaml.load(yaml.serialize(item.node), yaml.BaseLoader)
    except (yaml.YAMLError, RecursionError):
        raise InvalidValueError(f"{RECURSIVE}, or a list as a key, in `{item.path}`", "plain values") from None


def _text(item: Item) -> str:
    text = item.text("text").strip()
    if not text or "\0" in text:
        raise InvalidValueError(item.found(), "text")
    return text


def _some_of(known: Sequence[str]) -> Any:
    return lambda item: item.each("names", one_of(known))


def _command(item: Item) -> str:
    """Read a shell command or, as in a Compose file, a list of arguments."""
    if item.is_list() and not item.is_empty():
        return shlex.join(item.each("arguments", lambda word: word.text("an argument; quote one that has braces")))
    return _text(item)


def _wrapped(item: Item) -> str:
    command = _command(item)
    try:
        shlex.split(command)
    except ValueError as problem:
        raise InvalidValueError(str(problem).lower(), "a command line") from None
    used = [match[3] for match in SUBSTITUTION.finditer(command) if match[3]]
    if unknown := [name for name in used if name not in PLACEHOLDERS]:
        raise InvalidValueError(f"{{{unknown[0]}}}", choice(unknown[0], PLACEHOLDERS))
    if "key" not in used:
        raise InvalidValueError("no {key}", "{key} in place of the lock's name")
    return command


def _wrapper_options(fields: Fields) -> tuple[str, ...]:
    def codes(item: Item) -> list[str]:
        return [f"--refused={one.integer(1, 255)}" for one in (item.items("exit codes") if item.is_list() else [item])]

    token: list[str] = fields.get("token", lambda item: [f"--token={_variable(_text(item).removeprefix('$'))}"], [])
    return *token, *fields.get("refused", codes, list[str]())


def _variable(name: str) -> str:
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
        raise InvalidValueError(repr(name), "the name of an environment variable")
    return name


def _environment(item: Item) -> tuple[tuple[str, str], ...]:
    pairs = [(key.text("text"), value.text("text")) for key, value in item.pairs("a mapping such as {NAME: value}")]
    for name, value in pairs:
        if redaction.is_secret(name, value) and "$" not in value:
            raise InvalidValueError(f"a literal {name}", "$LOCK_PASSWORD or $VARIABLE, because runs store this file")
    return tuple((_variable(name), value) for name, value in pairs)


def _source(folder: Path, item: Item) -> str:
    if not matches(pattern := _text(item), folder):
        raise InvalidValueError(f"{pattern!r}, which matches nothing", f"a file, directory or pattern in {folder}")
    return pattern


def _promises(item: Item) -> dict[str, Any]:
    readers = {
        "tokens": one_of(get_args(promises.Tokens)),
        "lease": one_of(get_args(promises.Lease)),
        "survives": _some_of(promises.EVERYTHING),
        "permits": lambda one: one.integer(1, promises.PERMITS_MAX),
        "session_timeout_s": lambda one: one.number() or one.text("seconds"),  # Promises checks the range
        "min_lease_s": lambda one: one.number() or one.text("seconds"),
        "expiry_factor": lambda one: one.number() or one.text("a factor"),
        **{name: one_of(values) for name, values in promises.CHOICES.items()},
        "fair": Item.boolean,
        "shared": Item.boolean,
    }
    fields = item.fields(readers)
    return {name: fields.get(name, readers[name], None) for name in fields.items}
