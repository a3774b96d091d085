"""Finds the secrets of a Compose project, and registers them, so that they are masked in all of a run's output.

They come from the resolved project, from the variables that were interpolated into it, from its `secrets`, and from
the configuration files that it mounts. The stored project is masked with the same set as the logs.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from cluster import public_names, redaction, secret_forms
from cluster.places.docker.compose.compose_cli import Document

#: A larger file is data, not a secret or a configuration.
FILE_BYTES_MAX = 256_000
#: Only this many files of a mounted directory are considered.
MOUNTED_FILES_MAX = 200
#: A shorter line of a secret, such as a brace, says nothing by itself.
LINE_LENGTH_MIN = 8

#: The fields that name something. The others hold values, in which a password is masked even if it equals a name.
_NAMING_FIELDS = ("image", "name", "container_name", "hostname", "aliases", "source", "target", "context", "file")

_SETTINGS_FILE = re.compile(r"(?i).*\.(conf|cnf|cfg|config|ini|env|hcl|json|properties|toml|ya?ml)|\.env\..*")
_PASSWORD_FILE = re.compile(r"(?i)(.*[._-])?(password|passphrase|secret|token)(\.txt)?")
_ASSIGNMENT = re.compile(r"""(?m)^[ \t]*(?:export +)?([\w.-]+) *[=:] *(?:"((?:\\.|[^"\\])*)"|'([^']*)'|(.*))""")
_REFERENCE = re.compile(r"\$\{?([A-Za-z_]\w*)(?::?-([^${}]*)(?=\}))?\}?")
_PUBLIC_PEM = re.compile(r"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----|-----[A-Z ]+-----")


def register_variables(files: Sequence[str], texts: Iterable[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Register the secret variables that the Compose files or `texts` refer to. Return all that Compose can see.

    Call it before Compose runs, because its errors quote values.
    """
    dotenv = environment.get("COMPOSE_ENV_FILES", "").split(",") + [str(Path(one).with_name(".env")) for one in files]
    variables = dict(environment)
    for file in filter(None, dotenv if files else [*dotenv, ".env"]):
        for name, double, single, bare in _ASSIGNMENT.findall(_text(Path(file))):
            value = re.sub(r'\\(["\\$])', r"\1", double) or re.sub(r"\s+#.*", "", bare).strip()
            expanded = _REFERENCE.sub(lambda use: variables.get(use[1]) or use[2] or use[0], value)
            variables[name] = environment.get(name, single or expanded)
    text = "\n".join([*texts, *(_text(Path(file)) for file in files)]).replace("$$", "")
    for name, default in _REFERENCE.findall(text):
        if secret_forms.is_suspect(name, value := variables.get(name) or default):
            _register([value])
    return variables


def register(project: Document, variables: Mapping[str, str]) -> None:
    """Register the secrets of a resolved project. `variables` are those that Compose could see."""
    public_names.add(*_names(project))
    for service in project["services"].values():
        for name, value in (service.get("environment") or {}).items():
            redaction.register_former(name, _literal(value))
    _register(secrets(project))
    # A variable may also have come in through an included file or an `env_file`.
    values = "\n".join(_strings(project)).replace("$$", "$")
    for name, value in variables.items():
        if len(value) >= secret_forms.CLEAR_LENGTH_MIN and value in values and secret_forms.is_suspect(name, value):
            _register([value])
    for secret in filter(None, (project.get("secrets") or {}).values()):
        content = _text(_path(secret["file"])) if "file" in secret else variables.get(secret.get("environment"), "")
        _register([content.strip(), *_lines(content), *secret_forms.in_settings(content)])
    for file in _mounted_files(project):
        if _PASSWORD_FILE.fullmatch(file.name):
            _register(_text(file).splitlines())
        elif _SETTINGS_FILE.fullmatch(file.name):
            _register(secret_forms.in_settings(re.sub(r"(?m)^\s*#.*", "", _text(file))))


def masked(project: Document) -> Document:
    """Return a copy of the project without its secrets and extension fields."""
    _register(secrets(project))

    def copy(value: Any, field: str = "") -> Any:
        if isinstance(value, dict):
            return {key: copy(part, key) for key, part in value.items() if not str(key).startswith("x-")}
        if isinstance(value, list):
            return [copy(part, field) for part in value]
        if value is None or isinstance(value, bool):
            return value
        text = redaction.redact(str(value), in_names=field not in _NAMING_FIELDS)
        return value if text == str(value) else text

    result: Document = copy(project)
    return result


def secrets(project: Document) -> Iterator[str]:
    """Yield the values in the project that look like secrets, with `$` where Compose writes `$$`."""
    for config in (project.get("configs") or {}).values():
        if content := _literal((config or {}).get("content")):
            yield from (content, *secret_forms.in_settings(content))
    for service in project["services"].values():
        build, check = service.get("build", {}), service.get("healthcheck", {})
        for pairs in (
            service.get("environment"),
            service.get("labels"),
            build.get("args"),
            service.get("logging", {}).get("options"),
        ):
            for name, value in (pairs or {}).items():
                yield from secret_forms.in_variable(name, _literal(value))
        hooks = (hook.get("command") for kind in ("post_start", "pre_stop") for hook in service.get(kind, ()))
        for line in (
            service.get("command"),
            service.get("entrypoint"),
            check.get("test"),
            build.get("context"),
            *hooks,
        ):
            words = [_literal(word) for word in (line if isinstance(line, list) else [line])]
            yield from secret_forms.in_command(" ".join(words))
            # An argument may contain spaces and quotes.
            for option, value in (*itertools.pairwise(words), *(word.partition("=")[::2] for word in words)):
                if re.fullmatch(r"--[\w.-]+", option) and value[:1] != "-" and secret_forms.is_suspect(option, value):
                    yield value
    for volume in filter(None, (project.get("volumes") or {}).values()):
        yield from secret_forms.in_settings(_literal((volume.get("driver_opts") or {}).get("o")))


def _names(project: Document) -> Iterator[str | None]:
    for name, service in project["services"].items():
        yield from (name, service.get("image"))
        yield from (_literal(mount.get("source")) for mount in service.get("volumes", ()))


def _register(values: Iterable[str]) -> None:
    for value in values:
        for one in (value, value.replace("$", "$$"), *(_lines(value) if "PRIVATE KEY" in value else ())):
            redaction.register(one.strip(), suspected=True)


def _lines(secret: str) -> list[str]:
    """Return the lines of a secret, which a log may show one at a time."""
    return [line for line in _PUBLIC_PEM.sub("", secret).splitlines() if len(line.strip()) >= LINE_LENGTH_MIN]


def _mounted_files(project: Document) -> Iterator[Path]:
    mounts = (mount for service in project["services"].values() for mount in service.get("volumes", ()))
    sources = {mount["source"] for mount in mounts if mount["type"] == "bind"}
    sources |= {config["file"] for config in (project.get("configs") or {}).values() if config and "file" in config}
    for source in map(_path, sorted(sources)):
        inside = (Path(parent, name) for parent, _, names in os.walk(source) for name in sorted(names))
        yield from (source, *itertools.islice(inside, MOUNTED_FILES_MAX))


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _strings(one)
    else:
        yield str(value)


def _literal(value: object) -> str:
    return "" if value is None else str(value).replace("$$", "$")


def _path(written: str) -> Path:
    return Path(_literal(written))


def _text(file: Path) -> str:
    """Return the content of a small regular file, or "". Compose itself reports a file that it cannot read."""
    with contextlib.suppress(OSError):
        if file.is_file() and file.stat().st_size <= FILE_BYTES_MAX:
            return file.read_text("utf-8-sig", "surrogateescape")
    return ""
