"""Masks the secrets in a resolved Compose project, so that it can be stored and published.

A secret is recognized by the name of its variable or option, or by its form. It is then masked wherever it occurs. A
wrong suspicion only hides one value from the comparison of two runs, so the net is wide.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from cluster import redaction
from cluster.places.docker.compose.compose_cli import Document

_WORDS = "pass|pwd|pw(?![a-z])|secret|token|key|auth|cred|salt|private|cookie|licen[cs]e|signature|encrypt|dsn"
_NAME = re.compile(rf"(?i){_WORDS}")
#: A number this short, or a switch, is a setting: MAX_KEYS=100, AUTH_ENABLED=true.
_SETTING = re.compile(r"(?i)\d{0,3}|yes|no|true|false|on|off|none")
_BEFORE = rf"""(?:{_WORDS})[\w.-]*["']?[=:] ?|--[\w.-]*(?:{_WORDS})[\w.-]* |requirepass |\s-a |Bearer |Basic """
_IN_TEXT = (
    re.compile(r"://(?:[^/\s:@]*:)?([^\s]+)@"),  # a URL's password or token
    re.compile(rf"""(?i)(?:{_BEFORE})(?:"([^"]+)"|'([^']+)'|([^\s"'-][^\s"']*))"""),
    re.compile(r"\s(?:-u|--user)[ =][^\s:]+:(\S+)"),
    re.compile(r"(?:mysql|mariadb).*\s-p(\S+)"),
    re.compile(r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY.*)"),
    re.compile(r"(?<![\w/.:-])((?=[\w+-]*\d)(?=[\w+-]*[A-Za-z])[A-Za-z0-9+_]{24,}={0,2})"),  # a generated token
)
#: Shorter secrets are masked only as whole words.
_SUBSTRING_MIN = 6


def masked(project: Document) -> Document:
    """Return a copy of the project without its secrets and extension fields."""
    found = sorted(set(secrets(project)), key=len, reverse=True)
    forms = (re.escape(one) if len(one) >= _SUBSTRING_MIN else rf"(?<!\w){re.escape(one)}(?!\w)" for one in found)
    pattern = re.compile("|".join(forms) or "(?!)")

    def copy(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: copy(one) for key, one in value.items() if not str(key).startswith("x-")}
        if isinstance(value, list):
            return [copy(one) for one in value]
        if value is None or isinstance(value, bool):
            return value
        text = redaction.redact(pattern.sub(redaction.MASK, str(value)))
        return value if text == str(value) else text

    result: Document = copy(project)
    return result


def secrets(project: Document) -> Iterator[str]:
    """Yield the values in the project that look like secrets, as Compose spells them."""
    for config in (project.get("configs") or {}).values():
        yield from filter(None, [(config or {}).get("content")])
    for service in project["services"].values():
        build, check = service.get("build", {}), service.get("healthcheck", {})
        for pairs in (
            service.get("environment"),
            service.get("labels"),
            build.get("args"),
            service.get("logging", {}).get("options"),
        ):
            for name, value in (pairs or {}).items():
                yield from in_variable(name, "" if value is None else str(value))
        for line in (service.get("command"), service.get("entrypoint"), check.get("test"), build.get("context")):
            yield from _in_text(" ".join(map(str, line)) if isinstance(line, list) else line or "")


def in_variable(name: str, value: str) -> Iterator[str]:
    """Yield the secrets in a variable's value."""
    suspect = _NAME.search(name) and not name.upper().endswith(("_FILE", "_PATH", "_DIR"))
    if (suspect and not _SETTING.fullmatch(value)) or redaction.is_secret(name, value):
        yield value
    yield from _in_text(value)


def _in_text(text: str) -> Iterator[str]:
    found = (group for pattern in _IN_TEXT for match in pattern.finditer(text) for group in match.groups() if group)
    return (one for one in found if not _SETTING.fullmatch(one) and not one.startswith(("/", "$$")))
