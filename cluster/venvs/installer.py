"""Runs the package installer uv."""

from __future__ import annotations

import configparser
import contextlib
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from uv import find_uv_bin

#: Large packages are sometimes built from source.
INSTALL_BUDGET_S = 900.0
_ERROR_LINES_MAX = 20
#: pip's option, uv's variable, and uv's list separator.
_PIP_OPTIONS = (
    ("index-url", "UV_INDEX_URL", " "),
    ("extra-index-url", "UV_EXTRA_INDEX_URL", " "),
    ("find-links", "UV_FIND_LINKS", ","),
    ("trusted-host", "UV_INSECURE_HOST", " "),
    ("cert", "SSL_CERT_FILE", " "),
    ("proxy", "ALL_PROXY", " "),
    ("no-index", "UV_OFFLINE", " "),
)
#: These describe the caller's environment, not the one being built.
_NOT_INHERITED = ("PYTHONPATH", "PYTHONHOME", "VIRTUAL_ENV", "UV_PYTHON", "UV_SYSTEM_PYTHON")


class InstallError(Exception):
    """An environment cannot be built. The message gives the reason."""


def uv(arguments: Sequence[str | Path], failure: str, stdin: str = "", extra: Mapping[str, str] | None = None) -> str:
    """Run uv and return its output. Raises InstallError with a message that starts with `failure`."""
    inherited = {name: value for name, value in os.environ.items() if name not in _NOT_INHERITED}
    try:
        done = subprocess.run(
            [find_uv_bin(), "--color=never", "--no-progress", "--no-python-downloads", *arguments],
            env={**inherited, **index_settings(), "UV_NO_WRAP": "1", **(extra or {})},
            cwd="/",  # overrides in the current project must not change what a scenario installs
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=INSTALL_BUDGET_S,
            check=False,
        )
    except subprocess.TimeoutExpired as problem:
        raise InstallError(f"{failure}: uv did not finish within {INSTALL_BUDGET_S:g} s") from problem
    if done.returncode != 0:
        lines = [line.strip() for line in (done.stderr or done.stdout).splitlines() if line.strip()]
        raise InstallError("\n  ".join([f"{failure}:", *lines[-_ERROR_LINES_MAX:]]))
    return done.stdout


def index_settings() -> dict[str, str]:
    """Return uv's index variables, with pip's configuration as the default.

    uv ignores pip's configuration, and would otherwise look up a private package's name on PyPI.
    """
    configured = _pip_configuration()
    settings = {}
    for option, variable, separator in _PIP_OPTIONS:
        values = os.environ.get(f"PIP_{option.upper().replace('-', '_')}", configured.get(option, "")).split()
        if variable in os.environ:
            values = os.environ[variable].split(separator)
        if option == "find-links":  # pip skips a missing directory, where uv fails
            values = [v if "://" in v else os.path.abspath(v) for v in values if "://" in v or os.path.exists(v)]
        if values:
            settings[variable] = separator.join(values)
    return settings


def _pip_configuration() -> dict[str, str]:
    explicit = os.environ.get("PIP_CONFIG_FILE", "")
    if explicit == os.devnull:
        return {}
    user = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    folders = ("/etc/xdg/pip", "/etc", "~/.pip", f"{user}/pip", sys.prefix)
    parser = configparser.RawConfigParser(strict=False)
    for file in (*(os.path.expanduser(f"{folder}/pip.conf") for folder in folders), explicit):
        with contextlib.suppress(configparser.Error, UnicodeError):
            parser.read(file, encoding="utf-8-sig")
    sections = filter(parser.has_section, ("global", "install"))
    return {name.replace("_", "-"): value for section in sections for name, value in parser.items(section)}
