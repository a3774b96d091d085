"""Writes the generated pages."""

from __future__ import annotations

from pathlib import Path

from tools.reference import cases, checks, commands, faults

DIRECTORY = Path(__file__).parents[2] / "docs" / "reference"
PAGES = {"cases": cases.blocks, "checks": checks.blocks, "commands": commands.blocks, "faults": faults.blocks}


def render(name: str) -> str:
    """Return the Markdown of one of `PAGES`."""
    notice = f"<!-- Generated from the code by `make docs` (tools/reference/{name}.py). Do not edit. -->"
    return "\n\n".join(filter(None, [notice, *PAGES[name]()])) + "\n"


if __name__ == "__main__":
    for page in PAGES:
        (DIRECTORY / f"{page}.md").write_text(render(page), encoding="utf-8")
