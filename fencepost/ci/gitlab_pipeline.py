"""Reads what a new job must respect in an existing GitLab pipeline. An unknown stage invalidates every pipeline."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from fencepost.exits import UserError
from fencepost.scenario.syntax import yaml_parsing

_DEFAULT_STAGE = "test"
#: A pipeline whose jobs are all in these stages does not run.
_EDGE_STAGES = (".pre", ".post")
_KEYWORDS = ("default", "include", "variables", "workflow", "image", "cache", "spec")


@dataclass(frozen=True, slots=True)
class Pipeline:
    """The `stage` for the new job. `stage_is_known` is false if a file that could not be read may declare stages."""

    stage: str = _DEFAULT_STAGE
    stage_is_known: bool = True
    jobs_without_rules: tuple[str, ...] = ()
    has_workflow_rules: bool = False

    @property
    def notes(self) -> Iterator[str]:
        if not self.stage_is_known:
            yield f"the job is in the stage `{self.stage}`: change that if an included file declares other stages"
        if self.jobs_without_rules:
            yield f"the schedule also starts {', '.join(self.jobs_without_rules)}: add `rules` that exclude schedules"
        if self.has_workflow_rules:
            yield "the pipeline's `workflow:rules` must allow schedules"


class _Loader(yaml.SafeLoader):
    """Ignores GitLab's tags, such as !reference."""


_Loader.add_constructor(None, lambda *_: None)


def read(file: Path) -> Pipeline:
    """Read the pipeline and its local includes. Raises UserError."""
    unread: list[str] = []
    merged = _merged(file, file.parent, set(), unread)
    stages = [str(stage) for stage in _flat(merged.get("stages")) if stage not in _EDGE_STAGES]
    jobs = (name for name, job in merged.items() if isinstance(job, dict) and name not in _KEYWORDS)
    return Pipeline(
        stages[0] if stages and _DEFAULT_STAGE not in stages else _DEFAULT_STAGE,
        bool(stages) or not unread,
        tuple(name for name in jobs if not name.startswith(".") and not _has_rules(name, merged, set())),
        "rules" in (merged.get("workflow") or ()),
    )


def _merged(file: Path, root: Path, seen: set[Path], unread: list[str]) -> dict[str, Any]:
    seen.add(file)
    try:
        yaml_parsing.require_limits(file.read_bytes())
        *_, own = None, *yaml.load_all(file.read_bytes(), _Loader)  # a `spec` document may come first
    except yaml_parsing.LimitError as problem:
        raise UserError(f"new ci: {file}:{problem.line}: found {problem.found}") from None
    except (OSError, yaml.YAMLError) as problem:
        raise UserError(f"new ci: {file} cannot be read: {problem}") from None
    own = {str(key): value for key, value in own.items()} if isinstance(own, dict) else {}
    merged: dict[str, Any] = {}
    for entry in _flat(own.get("include")):
        pattern = str(entry.get("local", "") if isinstance(entry, dict) else entry).lstrip("/")
        files = sorted(root.glob(pattern.replace("**.", "**/*."))) if pattern and "://" not in pattern else []
        if not files:
            unread.append(str(entry))
        for included in files:
            merged |= {} if included in seen else _merged(included, root, seen, unread)
    return merged | own


def _has_rules(name: str, jobs: Mapping[str, Any], seen: set[str]) -> bool:
    job = jobs.get(name)
    if name in seen or not isinstance(job, dict):
        return False
    inherited = (_has_rules(str(parent), jobs, seen | {name}) for parent in _flat(job.get("extends")))
    return bool({"rules", "only", "except"} & job.keys()) or job.get("when") == "manual" or any(inherited)


def _flat(value: object) -> list[Any]:
    if isinstance(value, list):
        return [item for element in value for item in _flat(element)]
    return [] if value is None else [value]
