"""Lays out every command's options: the main ones under `-h`, and all of them, by topic, under `--help`."""

from __future__ import annotations

from functools import partial
from typing import Any

#: The commands that have too many options to list ungrouped.
MAIN = {
    "test": "only for thorough exit-first compose hosts",
    "run": "place seed nodes time-limit stop-at-first",
    "fuzz": "for seeds keep-going compose hosts",
    "repro": "times subject bisect build",
    "shrink": "for claim out",
    "suite": "for fail-on accepted jobs junit markdown",
    "audit run": "subject out strict baseline sign",
    "check": "claims report format fields model",
}
#: An option has the same topic in every command.
TOPICS = {
    "Servers and code": "system compose hosts place network accept-new-host-keys from library-version installed newest",
    "Known bugs": "fail-on accepted findings on-new",
    "Assumptions": "clock-error tokens-span-keys tokens-dense definite-answers settle all-recorded",
    "Foreign histories": "map map-error map-field time-unit token key",
    "Models": "independent initial nil-unknown seconds megabytes",
    "Simulation": "guide corpus mutant",
    "Execution": "seed lease sequences jobs engine shard resume no-fork",
    "Output": "junit html markdown summary metrics draw sub-history certificate keep-data store quiet verbose json",
}


def long_name(parameter: Any) -> str:
    return str(max(parameter.opts, key=len)).removeprefix("--")


def lay_out(name: str, command: Any, *, brief: bool) -> None:
    """Group the options in the help of a command and its subcommands."""
    if name in MAIN:
        command.format_options = partial(_format_options, name, command, brief)
        command.format_help_text = partial(_format_summary if brief else type(command).format_help_text, command)
    for child_name, child in getattr(command, "commands", {}).items():
        lay_out(f"{name} {child_name}", child, brief=brief)


def _format_summary(command: Any, _: Any, formatter: Any) -> None:
    formatter.write(f"\n  {command.help.splitlines()[0]}\n")


def _format_options(name: str, command: Any, brief: bool, ctx: Any, formatter: Any) -> None:
    shown = [parameter for parameter in command.params if not parameter.hidden]
    left = {long_name(parameter): parameter for parameter in shown if parameter.param_type_name == "option"}
    sections = {"Arguments": [parameter for parameter in shown if parameter.param_type_name == "argument"]}
    for title, options in {"Main options": MAIN[name], **({} if brief else TOPICS)}.items():
        sections[title] = [left.pop(option) for option in options.split() if option in left]
    sections["Other options"] = [] if brief else list(left.values())
    for title, parameters in sections.items():
        if parameters:
            with formatter.section(title):
                formatter.write_dl([parameter.get_help_record(ctx) for parameter in parameters])
    if brief:
        formatter.write(f"\n{len(left)} more options: fencepost {name} --help\n")
