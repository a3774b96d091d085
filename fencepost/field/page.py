"""`docs/findings.md`: what was seen of locks that people run, from the facts about each story and from its runs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from fencepost.field.facts import Story
from fencepost.field.observations import Seen

HEAD = """\
# Locks that people run

What Fencepost has seen of locks that others wrote, with
{servers}.
Each row is a scenario in `workloads/field/`. Beside each broken promise stands a control, the same without what breaks
it, in which it holds: `redis-extend-retry-control` for `redis-extend-retry`.

```sh
.venv/bin/fencepost run workloads/field/sherlock-half-second.yaml
.venv/bin/fencepost explain
```

```sh for an hour and a half
.venv/bin/fencepost suite workloads/suites/field.yaml              # all of them
.venv/bin/fencepost suite workloads/suites/field.yaml --newest     # each library's newest release
.venv/bin/fencepost suite workloads/suites/field-controls.yaml     # what holds, twenty times
.venv/bin/fencepost field                                          # write this page from the store's runs
```

The suite passes when each broken promise shows, and everything else holds. "5 of 5" runs showed what the row says; the
time is the median from the start of the load. What no run can know, such as where a promise stands, is in
`workloads/field/facts.toml`.

On two cores the suite takes about 8 minutes, and some more the first time, when it installs the libraries. A run takes
2 s of processor time on average. The twenty runs of each control take 55 minutes with `--jobs 12`.
"""

TITLES = {
    "breaks": ("Promises that break", '"No fault" means that the server and all clients were well.'),
    "documented": ("Documented, or by design", ""),
    "corrected": ("Corrected since", "The control is the same with the release that corrected it."),
    "holds": ("Promises that held", ""),
}


def page(stories: Sequence[Story], seen: Mapping[str, Seen]) -> str:
    """A broken promise that no run has shown is not told."""
    lines = [*_lines([one for one in stories if _told(one, seen)], seen)]
    if unseen := [f"`{one.name}`" for one in stories if one.name not in seen]:
        lines += ["", "## Not counted yet", "", f"No run of these is counted here: {', '.join(unseen)}."]
    return "\n".join(lines) + "\n"


def _told(story: Story, seen: Mapping[str, Seen]) -> bool:
    return story.name in seen and (story.kind == "holds" or seen[story.name].as_expected > 0)


def _lines(stories: Sequence[Story], seen: Mapping[str, Seen]) -> Iterator[str]:
    # Those of one kind differ in how they are started, which the scenarios tell.
    servers = sorted({re.sub(r"[-_:]\S*", "", one.server) for one in seen.values()})
    servers = [one for one in servers if not one.startswith("files")]  # a folder, whose version is Python's
    yield HEAD.format(servers=", ".join(servers) or "no server yet").rstrip("\n")
    for kind, (title, remark) in TITLES.items():
        rows = sorted((one for one in stories if one.kind == kind), key=lambda one: one.name)
        if not rows:
            continue
        yield from ("", f"## {title}", "")
        if remark:
            yield from (remark, "")
        if kind == "holds":
            yield from ("| library | what happened to it | held in | scenario |", "|---|---|---|---|")
            yield from (_held(one, seen[one.name]) for one in rows)
        else:
            yield "| library | promise, and where it stands | what happened | seen in | public report | scenario |"
            yield "|---|---|---|---|---|---|"
            yield from (_broken(one, seen) for one in rows)


def _held(story: Story, seen: Seen) -> str:
    return _row(_library(story, seen), story.happened, _often(seen), f"`{story.name}`")


def _broken(story: Story, seen: Mapping[str, Seen]) -> str:
    own, control = seen[story.name], seen.get(story.control or "")
    often = _often(own) + ("" if own.after_s is None else f", after {own.after_s:g} s")
    held = "control not run" if control is None else f"control held in {_often(control)}"
    if story.kind == "corrected" and control is not None:
        held += f" with {_library(story, control)}"
    report = f"<{story.report}>" if story.report else "no public report known"
    promise = f"{story.promise} ({story.source})"
    return _row(_library(story, own), promise, story.happened, f"{often}; {held}", report, f"`{story.name}`")


def _library(story: Story, seen: Seen) -> str:
    """The first package under the name that people call it."""
    packages = list(seen.packages.items())
    if not packages:
        return f"{story.library} {seen.server.rpartition(' ')[2]}"
    return ", ".join([f"{story.library} {packages[0][1]}", *(f"{name} {version}" for name, version in packages[1:])])


def _often(seen: Seen) -> str:
    return f"{seen.as_expected} of {seen.runs}"


def _row(*cells: str) -> str:
    return f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in cells)} |"
