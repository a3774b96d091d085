"""The commands of `fencepost`, grouped by task. A command's module is imported only when the command is used."""

from __future__ import annotations

import importlib
import re
from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

from cluster import linux_only, public_names
from cluster.cli_common import RootGroup
from fencepost.basics import option_defaults
from fencepost.basics.exits import UserError
from fencepost.commands import option_groups

START = """\
See a cluster fail:  fencepost run split-brain
Test your cluster:   fencepost new service my-lock && fencepost test my_lock
Test your library:   fencepost new library my-lock && fencepost test my_lock
"""

#: By section of the help: each command's name, the module whose `app` defines it, and its summary.
SECTIONS = {
    "Test a lock": [
        ("new", "new_and_try", "Write starter files."),
        ("test", "test", "Test your lock: each fault once, at the moments that matter."),
        ("try", "new_and_try", "Check your lock without faults."),
        ("run", "run", "Run the faults that you wrote into a scenario file."),
        ("fuzz", "fuzz", "Once `test` passes, search for rare races with random faults."),
        ("validate", "validate", "Validate files and show the faults that they plan."),
        ("scenarios", "scenarios_and_docs", "List, show and copy the shipped scenarios."),
    ],
    "Investigate a bug": [
        ("explain", "explain", "Show a bug step by step."),
        ("open", "explain", "Open the HTML report."),
        ("repro", "run", "Replay a bug, or check its fix."),
        ("shrink", "shrink", "Shrink a failing scenario."),
        ("runs", "run", "List the stored runs, newest first."),
    ],
    "Nightly suites and releases": [
        ("suite", "suite", "Run many scenarios. With --fail-on new, only new bugs fail."),
        ("audit", "audit", "Test a release and keep verifiable evidence."),
        ("diff", "diff_and_gc", "Compare two versions, scenario by scenario."),
        ("serve", "serve", "Browse runs and bugs."),
    ],
    "Check histories and logs": [
        ("check", "histories", "Check a history, a recording or log files."),
        ("lint", "histories", "Report suspicious entries in a history."),
        ("export", "histories", "Convert a history to another format."),
        ("verify", "histories", "Verify a certificate without trusting the checker."),
    ],
    "Set-up and maintenance": [
        ("docs", "scenarios_and_docs", "Read the manual."),
        ("doctor", "doctor_and_clean", "Check this machine."),
        ("heal", "doctor_and_clean", "Undo the faults of one killed run, and save its logs."),
        ("clean", "doctor_and_clean", "Remove the containers and processes of all killed runs."),
        ("gc", "diff_and_gc", "Delete the directories of old runs."),
        ("image", "doctor_and_clean", "Build the Docker image for nodes."),
    ],
    "Develop lockd": [
        ("mutants", "mutants", "Check that deliberate bugs are detected."),
        ("explore", "explore", "Model-check a small cluster."),
    ],
}
#: What `--help` lists, in groups. `--help-all` lists the sections.
FIRST_DAY = (
    ("new", "try", "test", "fuzz", "run"),
    ("explain", "repro", "open"),
    ("suite", "audit", "check", "doctor", "docs"),
)
HELP_ALL = "--help-all"
#: No option takes a password, except inside a URL or a command.
_NAME_OR_PATH = re.compile(r"(?:--[\w-]+=)?([\w./-]+)")
HIDDEN = {"field": "findings_page"}
#: These only manage real processes. For commands that can also simulate, the place reports an unsupported platform.
NEED_PROCESSES = {"test", "try", "doctor", "heal", "clean", "image"}
MODULES = {name: module for rows in SECTIONS.values() for name, module, _ in rows} | HIDDEN


def load(name: str) -> Any:
    """Import a command's module and return the command."""
    holder = typer.Typer(rich_markup_mode=None)
    holder.add_typer(importlib.import_module(f"fencepost.commands.{MODULES[name]}").app)
    group = typer.main.get_command(holder)
    assert isinstance(group, TyperGroup)
    return group.commands[name]


def _options(command: Any) -> dict[str, str]:
    """Map each long option, without its dashes, to the name of its parameter."""
    options = [one for one in command.params if one.param_type_name == "option"]
    return {option_groups.long_name(one): str(one.name) for one in options}


def _all_names() -> set[str]:
    return {*MODULES, *(option for name in MODULES for option in _options(load(name)))}


class LazyGroup(RootGroup):
    """A command group that imports a command only when it is chosen.

    Until then, placeholders serve shell completion and spelling suggestions.
    """

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        for rows in SECTIONS.values():
            for name, _, summary in rows:
                self.add_command(TyperCommand(name, help=summary))

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if (name := args[0]) in MODULES:
            if name in NEED_PROCESSES and (problem := linux_only.refusal(f"`{name}`")):
                raise UserError(problem)
            public_names.add(*(found[1] for word in args if (found := _NAME_OR_PATH.fullmatch(word))))
            command = load(name)
            if isinstance(command, TyperCommand):
                options = _options(command)
                option_defaults.warn_of_typos([name, *options], _all_names)
                command.context_settings = {
                    **command.context_settings,
                    "default_map": option_defaults.for_command(name, options),
                }
            option_groups.lay_out(name, command, brief="-h" in args and "--help" not in args)
            if ctx.resilient_parsing:  # only a shell's request needs these imports
                from fencepost.commands import completion

                completion.add(name, command)
            self.add_command(command)
        return super().resolve_command(ctx, args)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        ctx.meta[HELP_ALL] = args[:1] == [HELP_ALL]
        return super().parse_args(ctx, ["--help"] if ctx.meta[HELP_ALL] else args)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        if ctx.meta.get(HELP_ALL):
            super().format_help(ctx, formatter)
            return
        summaries = {name: summary for rows in SECTIONS.values() for name, _, summary in rows}
        self.format_usage(ctx, formatter)
        formatter.write(f"\n{self.help}\n\n{START}")
        for group in FIRST_DAY:
            formatter.write("\n" + "".join(f"  {name:<9}{summaries.pop(name)}\n" for name in group))
        formatter.write(f"\n{len(summaries)} more commands, and the options: fencepost {HELP_ALL}\n{self.epilog}\n")

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        width = max(map(len, MODULES))
        for title, rows in SECTIONS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), summary) for name, _, summary in rows])
