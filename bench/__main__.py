"""Runs the named benchmarks, or every module of this package that has a `main`.

python -m bench [NAME...] [--page bench/README.md]

With --page, their output replaces their sections of that page; other sections are kept.
"""

from __future__ import annotations

import argparse
import contextlib
import importlib
import io
import os
import pkgutil
import platform
import re
import sys
from collections.abc import Callable
from importlib import metadata
from pathlib import Path

import bench


def _benchmarks() -> dict[str, Callable[[], None]]:
    found = {}
    for module in sorted(pkgutil.iter_modules(bench.__path__), key=lambda found: found.name):
        if module.name != "__main__":
            main = getattr(importlib.import_module(f"bench.{module.name}"), "main", None)
            if main is not None:
                found[module.name] = main
    return found


class _Tee(io.StringIO):
    """Captures the output while also printing it."""

    def write(self, text: str) -> int:
        sys.__stdout__.write(text)
        sys.__stdout__.flush()
        return super().write(text)


def _machine() -> str:
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    load = f"load average {os.getloadavg()[0]:.0f} before it"
    machine = f"{os.cpu_count()} cores, {memory:.0f} GB, Python {platform.python_version()}, {load}"
    return f"with {metadata.version('fencepost')} on {machine}"


def _section(name: str, main: Callable[[], None]) -> str:
    """Run a benchmark and return its Markdown section. The module's docstring, up to its usage line, introduces it."""
    about = (sys.modules[f"bench.{name}"].__doc__ or "").split("\n\npython -m ")[0]
    machine = _machine()
    with contextlib.redirect_stdout(_Tee()) as said:
        main()
    return f"## {name}\n\n{about}\n\n`.venv/bin/python -m bench.{name}`, {machine}:\n\n```text\n{said.getvalue()}```\n"


def main() -> None:
    benchmarks = _benchmarks()
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"any of {', '.join(benchmarks)} (default: all)")
    parser.add_argument("--page", type=Path, help="write the results into this page")
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(benchmarks):
        parser.error(f"there is no benchmark {', '.join(sorted(unknown))}; there are {', '.join(benchmarks)}")
    names = chosen.names or list(benchmarks)
    if chosen.page is None:
        for name in names:
            benchmarks[name]()
        return
    old = chosen.page.read_text(encoding="utf-8") if chosen.page.exists() else "# Benchmarks"
    head, *texts = re.split(r"(?m)^## ", old)
    sections = {text.split("\n", 1)[0]: f"## {text}" for text in texts}
    for name in names:
        sections[name] = _section(name, benchmarks[name]).rstrip() + "\n"
        kept = [section.rstrip() + "\n" for section in sections.values()]
        chosen.page.write_text("\n".join([head.rstrip() + "\n", *kept]), encoding="utf-8")


if __name__ == "__main__":
    main()
