"""Generates a suite file that lists a repository's scenarios, and a CI workflow that runs it every night."""

from __future__ import annotations

import contextlib
import json
import math
import os
import shlex
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import jinja2
import yaml

from cluster import systems
from cluster.code_identity import git, repository_of, source_files
from cluster.places.base import DISK_FAULTS
from fencepost.basics import command_hints, option_defaults
from fencepost.basics.exits import UserError
from fencepost.campaigns.libraries import starter_files
from fencepost.campaigns.locktest import seeded_runs
from fencepost.gates.ci import gitlab_pipeline, install_source, own_adapters
from fencepost.runs.store.layout import folder_name
from fencepost.scenario import (
    Scenario,
    ScenarioError,
    adapters,
    container_fields,
    fault_plan,
    load,
    prebuilt_images,
    schema,
    suite_file,
)
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.syntax.yaml_document import Item, open_yaml

SUITE = Path("ci/fencepost.yaml")
NIGHTLY = Path("nightly.yaml")
WORKFLOWS = {"github": Path(".github/workflows/fencepost.yml"), "gitlab": Path(".gitlab-ci.yml")}
#: Used if the repository already has a pipeline.
_GITLAB_INCLUDE = Path("ci/fencepost.gitlab-ci.yml")
#: A fresh runner builds other layers every night. The label shows when they are the same code.
_LABEL = "--label org.opencontainers.image.revision=$(git rev-parse HEAD)"
#: No registry has the image that a starter project is built on.
_BUILD_BASE = "~/fencepost-venv/bin/fencepost image build"
_MINUTES_MIN = 10
#: An audit has no time limit, builds its subject, and may add most of a test to the suite.
_AUDIT_EXTRA_MINUTES = 60
#: A generous allowance for starting, recovering and checking one run.
_OVERHEAD_S = 60
#: Time for each cluster fault to start one run of a search.
_CLUSTER_SEARCH_NS = 20 * 60 * 10**9


def write_suite(name: str, folder: Path) -> list[str]:
    """Write a suite of what is under `folder`, or else of lockd. Return lines to print.

    Raises UserError, ScenarioError.
    """
    name = folder_name(name.removesuffix(".yaml"))
    text, scenarios = _new_suite(name, folder.resolve(), folder.resolve())
    about = "your scenarios and adapters"
    if not scenarios:
        text = (starter_files.TEMPLATES / "suite.yaml.txt").read_text(encoding="utf-8")
        about = "scenarios of lockd, because no scenario or adapter was found"
    (file,) = starter_files.write_new(folder, {f"{name}.yaml": schema.LINK + text})
    command = command_hints.command(["suite", str(file), "--fail-on", "new"])
    return [f"wrote {file}", f"it lists {about}; run it with:", f"  {command}"]


def _new_suite(name: str, folder: Path, home: Path) -> tuple[str, list[Scenario]]:
    """Return the text of a suite file in `home` that lists what is under `folder`, and its scenarios."""
    listed: list[tuple[object, Scenario]] = [
        (os.path.relpath(file, home), load(file)) for file in _scenario_files(folder)
    ]
    listed += _adapter_entries(folder, [scenario for _, scenario in listed], home)
    suite = {"suite": name, "scenarios": [entry for entry, _ in listed]}
    return yaml.safe_dump(suite, sort_keys=False, allow_unicode=True), [scenario for _, scenario in listed]


def write(provider: str | None, folder: Path) -> list[str]:
    """Write the suite and workflow files into the repository that contains `folder`. Return lines to print.

    An existing suite file is kept, and determines what the workflow installs. Raises UserError, ScenarioError.
    """
    if not folder.is_dir():
        raise UserError(f"new ci: {folder} is not a directory")
    folder = folder.resolve()
    root = repository_of(folder) or folder
    provider = (provider or ("gitlab" if (root / WORKFLOWS["gitlab"]).exists() else "github")).lower()
    if provider not in WORKFLOWS:
        raise UserError(f"new ci: unknown CI provider {provider!r}; expected {' or '.join(WORKFLOWS)}")
    with contextlib.chdir(root):  # the job resolves adapters from here too
        suite = NIGHTLY if suite_file.is_suite(NIGHTLY) and not SUITE.exists() else SUITE
        files, notes = _files(provider, folder, suite)
    try:
        for name, content in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_bytes(content)
    except OSError as problem:
        raise UserError(f"new ci: {problem.filename}: {problem.strerror}") from None
    if ignored := [str(name) for name in files if _is_ignored(root, name)]:
        notes.append(f"Git ignores {', '.join(ignored)}, which the job needs: use `git add --force`")
    command = command_hints.command(["suite", os.path.relpath(root / suite)])
    written = ", ".join(os.path.relpath(root / name) for name in files)
    return [f"wrote {written}", *notes, "try the suite, then commit these files:", f"  {command}"]


def _is_ignored(root: Path, name: Path) -> bool:
    return bool(git(root, "ls-files", "--others", "--ignored", "--exclude-standard", "--", str(name)))


def _files(provider: str, folder: Path, suite: Path) -> tuple[dict[Path, bytes], list[str]]:
    target, files = WORKFLOWS[provider], {}
    notes = ["to audit each tag, set the CI variable FENCEPOST_SUBJECT to your image, dist/*.whl or project folder"]
    pipeline = gitlab_pipeline.Pipeline()
    if provider == "gitlab":
        notes.append("create a nightly pipeline schedule in GitLab")
        if target.exists() and f"suite {suite}".encode() not in target.read_bytes():
            pipeline = gitlab_pipeline.read(target)
            notes += [f"add `include: {_GITLAB_INCLUDE}` to {target}", *pipeline.notes]
            target = _GITLAB_INCLUDE
    if target.exists():
        raise UserError(f"new ci: {target} already exists; nothing was written")
    if suite.exists():
        listed = suite_file.load(suite)
        scenarios = [entry.load() for entry in (*listed.entries, *listed.planted)]
    else:
        text, scenarios = _new_suite(NIGHTLY.stem, folder, suite.parent)
        if not scenarios:
            raise UserError(
                f"new ci: there are no scenarios or adapters in {folder}; `fencepost new library NAME` writes both"
            )
        files[suite] = (schema.LINK + text).encode()
        files[suite.with_name(schema.FILE)] = schema.as_json().encode()
    if provider == "gitlab" and any(scenario.place == "docker" for scenario in scenarios):
        notes.append("the job starts containers: give it a runner with a local Docker engine and Compose")
    if (source := install_source.url()) is None:
        name, content = install_source.wheel()
        files[SUITE.parent / name] = content
        source = f"./{SUITE.parent / name}"
    builds, unbuilt = _builds(scenarios)
    if unbuilt:
        notes.append(f"the job cannot build or pull {', '.join(unbuilt)}: add a step, or `build` to the Compose file")
    files[target] = _render(provider, suite, scenarios, source, pipeline.stage, builds).encode()
    return files, notes


def _builds(scenarios: Sequence[Scenario]) -> tuple[list[str], list[str]]:
    """Return the commands that build the project's own images, and the names of those that the job cannot get.

    The command that `fencepost.toml` declares for `repro --build` is preferred to a guess.
    """
    root = Path.cwd()
    base = [_BUILD_BASE] if prebuilt_images.needs_starter_base(root) else []
    if declared := option_defaults.of("repro", "build"):
        return [*base, str(declared)], []
    # Each look at a project runs Compose, and most scenarios share one.
    projects = {(container_fields.for_scenario(one), one.system): one for one in scenarios}
    images = (image for scenario in projects.values() for image in prebuilt_images.of(scenario, root))
    commands = {image.name: image.build_command(root) for image in images if image.own or image.is_local}
    builds = [f"{command} {_LABEL}" for command in commands.values() if command]
    unbuilt = [name for name, command in commands.items() if command is None]
    return [*base, *builds] if builds else [], unbuilt


def _adapter_entries(
    folder: Path, scenarios: Sequence[Scenario], home: Path = SUITE.parent
) -> Iterator[tuple[dict[str, Any], Scenario]]:
    """Yield suite entries that test each of the project's own adapters, and then search those that have a cluster.

    Without them, the suite of a new project would inject no faults. A library's search has found no bug that its test
    missed, so the suite repeats that test with new seeds instead.
    """
    used = [own_adapters.of_scenario(scenario) for scenario in scenarios]
    tested = {own.path for own, scenario in zip(used, scenarios, strict=True) if own and scenario.test is not None}
    for own in dict.fromkeys([*filter(None, used), *own_adapters.without_scenario(folder, scenarios)]):
        try:
            scenario = for_test(str(own.path), LockTestSpec(), compose=own.compose)
        except ScenarioError:
            if own in used:
                continue  # its scenario has further settings, such as the services that are nodes
            raise
        files = [os.path.relpath(file, home) for file in own.compose]
        compose = {"compose": files[0] if len(files) == 1 else files} if files else {}
        if own.path not in tested:
            yield {"test": os.path.relpath(own.path, home), **compose}, scenario
        if not seeded_runs.has_cluster(scenario):
            continue
        search_ns = _CLUSTER_SEARCH_NS if scenario.deployment and scenario.nodes > 1 else suite_file.FUZZ_NS
        yield (
            {"fuzz": os.path.relpath(own.path, home), **compose},
            replace(scenario, test=None, time_limit_ns=search_ns),
        )


def _scenario_files(folder: Path) -> Iterator[Path]:
    for file in source_files(folder):
        if file.suffix in (".yaml", ".yml") and not file.with_name("versions.json").exists():
            with contextlib.suppress(ScenarioError):
                if _is_scenario(open_yaml(file, "a scenario")):
                    yield file


def _is_scenario(document: Item) -> bool:
    """Return whether a YAML file is a scenario. Other tools' files may have a `workload` too."""
    if document.has_field("workload", "steps") or document.has_field("workload", "load"):
        return True  # a story needs no time limit
    pairs = ("workload", "time_limit"), ("workload", "nemesis"), ("library", "test")
    return any(all(map(document.has_field, pair)) for pair in pairs)


def _render(
    provider: str, suite: Path, scenarios: Sequence[Scenario], source: str, stage: str, builds: Sequence[str]
) -> str:
    packages, pythons = {"iproute2", "nftables"}, set()
    for scenario in scenarios:
        if scenario.place == "local":
            packages |= set(getattr(systems.create(scenario.system), "packages", ()))
        if scenario.library or DISK_FAULTS & fault_plan.needs(scenario):
            packages.add("fuse3")  # a lock test cuts the power of a cluster
        if scenario.place == "docker":
            packages |= {"mmdebstrap", "debian-archive-keyring"}
        if (adapter := adapters.for_scenario(scenario)) is not None and (python := scenario.python or adapter.python):
            pythons.add(python)
    seconds = sum(scenario.usual_ns / 1e9 + _OVERHEAD_S for scenario in scenarios)
    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("fencepost", "templates/new"),
        variable_start_string="<<",  # GitHub has its own use for braces
        variable_end_string=">>",
        trim_blocks=True,
        keep_trailing_newline=True,
    )
    return environment.get_template(f"{provider}.yml.txt").render(
        python=f"{sys.version_info.major}.{sys.version_info.minor}",
        packages=shlex.join(sorted(packages)),
        shares_disks="fuse3" in packages and any(scenario.place == "docker" for scenario in scenarios),
        pythons=shlex.join(sorted(pythons)),
        source=shlex.quote(source),
        builds=[json.dumps(command) for command in builds],
        suite=suite,
        stage=json.dumps(stage),
        minutes=max(_MINUTES_MIN, math.ceil(seconds / 60)),
        audit_minutes=math.ceil(seconds / 60) + _AUDIT_EXTRA_MINUTES,
    )
