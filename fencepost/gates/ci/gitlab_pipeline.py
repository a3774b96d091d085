"""Reads what a new job must respect in an existing GitLab pipeline. An unknown stage invalidates every pipeline."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from fencepost.basics.exits import UserError
from fencepost.scenario.syntax import yaml_parsing

#: GitLab's own limits.
EXTENDS_DEPTH_MAX, INCLUDES_MAX = 11, 150
_DEFAULT_STAGE = "test"
#: A pipeline whose jobs are all in these stages does not run.
_EDGE_STAGES = (".pre", ".post")
_KEYWORDS = ("default", "include", "variables", "workflow", "image", "cache", "spec")
#: The values of `only` that no scheduled pipeline on a branch matches.
_OTHER_SOURCES = frozenset(
    (
        "api",
        "chat",
        "external",
        "external_pull_requests",
        "merge_requests",
        "pipelines",
        "pushes",
        "tags",
        "triggers",
        "web",
    )
)
_SOURCE = re.compile(r"\$\{?CI_PIPELINE_SOURCE\}?\s*([=!][=~])\s*(.+)")
_ASKS_FOR_SCHEDULES = re.compile(r"CI_PIPELINE_SOURCE\}?\s*=[=~][^&$]*schedule")
#: A condition on a variable that a scheduled pipeline on a branch does not have.
_OTHER_PIPELINE = re.compile(r"\$\{?CI_(COMMIT_TAG|MERGE_REQUEST_\w+)\}?(\s*=~.*|\s*==\s*[\"'][^\"'].*|\s*!=\s*null)?")


@dataclass(frozen=True, slots=True)
class Pipeline:
    """The `stage` for the new job. `stage_is_known` is false if a file that could not be read may declare stages.

    `jobs_without_rules` are those that a schedule may start, although none of their rules asks for schedules.
    """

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

    @functools.cache
    def inherited(name: str, depth: int) -> dict[str, Any]:
        """Return a job's keywords, including those from `extends`."""
        if depth > EXTENDS_DEPTH_MAX:
            raise UserError(
                f"new ci: {file}: `extends` is circular or too deep at {name}; GitLab allows {EXTENDS_DEPTH_MAX} levels"
            )
        job, keywords = merged.get(name), dict[str, Any]()
        if not isinstance(job, dict):
            return keywords
        for parent in _flat(job.get("extends")):
            keywords |= inherited(str(parent), depth + 1)
        return keywords | job

    return Pipeline(
        stages[0] if stages and _DEFAULT_STAGE not in stages else _DEFAULT_STAGE,
        bool(stages) or not unread,
        tuple(name for name in jobs if not name.startswith(".") and _starts_unasked(inherited(name, 0))),
        "rules" in (merged.get("workflow") or ()),
    )


def _merged(file: Path, root: Path, seen: set[Path], unread: list[str]) -> dict[str, Any]:
    if len(seen) > INCLUDES_MAX:
        raise UserError(f"new ci: {file}: too many included files; GitLab allows {INCLUDES_MAX}")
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


def _starts_unasked(job: Mapping[str, Any]) -> bool:
    """Return whether a schedule may start the job, which does not ask for that. What cannot be read may start it."""
    if "rules" not in job:
        refs = (job.get(word) for word in ("only", "except"))
        only, but = ({*map(str, _flat(one.get("refs") if isinstance(one, dict) else one))} for one in refs)
        excluded = but & {"schedules", "branches"} or (only and only <= {"schedules", *_OTHER_SOURCES})
        return not excluded and job.get("when") != "manual"
    rules = job["rules"] if isinstance(job["rules"], list) else [None]
    for rule in (one for entry in rules for one in (entry if isinstance(entry, list) else [entry])):
        if not isinstance(rule, dict):
            return True
        condition = str(rule.get("if", ""))
        matches = _on_schedule(condition) if "if" in rule else True
        automatic = rule.get("when", job.get("when")) not in ("never", "manual")
        if automatic and matches is not False:
            asked = all(_ASKS_FOR_SCHEDULES.search(one) or _on_schedule(one) is False for one in condition.split("||"))
            if not asked:
                return True
        if matches and not {"changes", "exists"} & rule.keys():
            return False
    return False


def _on_schedule(condition: str) -> bool | None:
    """Return the value of a rule's `if` in a scheduled pipeline on a branch; None if it depends on more than that."""
    while group := re.search(r"\(([^()]*(?:&&|\|\||==|!=)[^()]*)\)", condition):
        condition = f"{condition[: group.start()]}{_on_schedule(group[1])}{condition[group.end() :]}"
    alternatives = [{_term(term.strip()) for term in one.split("&&")} for one in condition.split("||")]
    return True if {True} in alternatives else False if all(False in terms for terms in alternatives) else None


def _term(term: str) -> bool | None:
    if found := _SOURCE.fullmatch(term):
        return None if found[2].startswith("$") else ("schedule" in found[2]) == (found[1][0] == "=")
    return False if _OTHER_PIPELINE.fullmatch(term) else {"True": True, "False": False}.get(term)


def _flat(value: object) -> list[Any]:
    if isinstance(value, list):
        return [item for element in value for item in _flat(element)]
    return [] if value is None else [value]
