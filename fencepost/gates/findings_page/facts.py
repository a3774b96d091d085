"""Reads `workloads/field/facts.toml`: the written descriptions, workarounds and links for docs/findings.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Annotated, Literal

import msgspec

import workloads
from fencepost.basics.exits import UserError
from fencepost.scenario import ScenarioError, load

FIELD = Path(workloads.__file__).parent / "field"
FILE = FIELD / "facts.toml"

#: The suffix of a scenario that lacks the cause of a violation and is otherwise the same.
CONTROL = "-control"

Kind = Literal["bug", "documented", "fixed", "holds"]
#: A GitHub issue or pull request, as owner/repository#number.
Report = Annotated[str, msgspec.Meta(pattern=r"^[\w.-]+/[\w.-]+#\d+$")]

_NEEDED: dict[Kind, tuple[str, ...]] = {
    "bug": ("title", "promise", "workaround"),
    "documented": ("promise", "workaround"),
    "fixed": ("promise",),
    "holds": (),
}


class Entry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One entry of the findings page: a cause of violations in another project's lock, and the scenarios showing it."""

    kind: Kind
    library: str
    happened: str
    title: str = ""
    #: Whether the cause is in the server, although the scenarios use a library. The page then names server versions.
    in_server: bool = False
    #: What the project's own documentation says, with the source in parentheses.
    promise: str = ""
    #: The affected versions, if more is known than the version that the first scenario ran.
    affected: str = ""
    #: A version that also showed the violation, and is newer than the one that the suite runs.
    newer: str = ""
    #: For a fixed bug: the release just before the one that the control runs, according to the project's index.
    before_control: str = ""
    #: The adapters of other libraries that contain the same code.
    shared_by: tuple[str, ...] = ()
    workaround: str = ""
    reports: tuple[Report, ...] = ()
    remark: str = ""
    #: "both": a script found it, and `fencepost fuzz` finds it too. "test": `fencepost test` found it.
    found_by: Literal["script", "search", "both", "test"] = "script"
    #: Default: the scenario with the entry's name.
    scenarios: tuple[str, ...] = ()

    @property
    def controls(self) -> tuple[str, ...]:
        return tuple(name + CONTROL for name in self.scenarios if file_of(name + CONTROL).exists())


class Library(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A library's row in the page's table of guarantees."""

    name: str


class Facts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    findings: dict[str, Entry]
    #: By adapter.
    libraries: dict[str, Library] = {}
    #: Markdown about the bugs of clusters, whose stories are in `bench/releases` and not in the suite.
    clusters: str = ""

    @property
    def scenarios(self) -> list[str]:
        return [name for entry in self.findings.values() for name in (*entry.scenarios, *entry.controls)]


def file_of(scenario: str) -> Path:
    return FIELD / f"{scenario}.yaml"


@cache
def violated(scenario: str) -> frozenset[str]:
    """Return the claims that a scenario expects to be violated. Raises ScenarioError."""
    return frozenset(load(file_of(scenario)).expect.invalid)


def read(file: Path = FILE) -> Facts:
    """Read the facts file, and check that it agrees with the scenarios that it names. Raises UserError."""
    try:
        facts = msgspec.toml.decode(file.read_bytes(), type=Facts)
    except OSError as problem:
        raise UserError(f"{file} cannot be read: {problem.strerror or problem}") from None
    except (msgspec.DecodeError, UnicodeDecodeError) as problem:
        raise UserError(f"{file}: {problem}") from None
    for name, entry in facts.findings.items():
        facts.findings[name] = msgspec.structs.replace(entry, scenarios=entry.scenarios or (name,))
    if problems := [f"{file}: {problem}" for problem in _problems(facts)]:
        raise UserError("\n".join(problems))
    return facts


def _problems(facts: Facts) -> Iterator[str]:
    yield from (
        f"the scenario {name} is in several entries" for name, count in Counter(facts.scenarios).items() if count > 1
    )
    for name, entry in facts.findings.items():
        yield from (f"{name}: there is no library {one}" for one in entry.shared_by if one not in facts.libraries)
        yield from (f"{name}: {field} is missing" for field in _NEEDED[entry.kind] if not getattr(entry, field))
        for scenario in entry.scenarios:
            try:
                violates = bool(violated(scenario))
                if violates == (entry.kind == "holds"):
                    yield f"{name}: kind is {entry.kind}, but {scenario} expects {'a' if violates else 'no'} violation"
                elif violates and violated(scenario + CONTROL):
                    yield f"{name}: {scenario}{CONTROL} expects a violation, but a control must pass"
            except ScenarioError as problem:
                yield f"{name}: {problem}"
