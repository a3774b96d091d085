"""The help formatting and common options of the console scripts `fencepost` and `lockd`."""

from __future__ import annotations

from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from cluster import own_version, plain_arguments, plain_help


def _print_version(context: typer.Context, value: bool) -> None:
    if value:
        print(context.command.name, own_version.version())
        raise typer.Exit


def _common(
    _: Annotated[
        bool, typer.Option("--version", "-V", callback=_print_version, is_eager=True, help="Print the version.")
    ] = False,
) -> None:
    pass


class RootGroup(TyperGroup):
    """The top-level command group. It accepts `help` and `version` as commands, and `--version` after any command."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if args[:1] in (["help"], ["version"]):
            args = [*args[1:], f"--{args[0]}"]
        plain_arguments.bypass_validation(self, ctx)
        return super().parse_args(ctx, args)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        name, command, rest = super().resolve_command(ctx, args)
        if command is not None:
            plain_arguments.bypass_validation(command, ctx)
            plain_help.describe_parameters(command)
        return name, command, rest

    def invoke(self, ctx: Any) -> Any:
        try:
            return super().invoke(ctx)
        except Exception as problem:  # typer does not export the class of its unknown-option error
            _print_version(ctx, getattr(problem, "option_name", None) == "--version")
            raise


def program(name: str, summary: str, epilog: str, group: type[RootGroup] = RootGroup) -> typer.Typer:
    """Return a new Typer application for a console script, with no commands registered yet."""
    return typer.Typer(
        name=name,
        help=summary,
        epilog=epilog,
        cls=group,
        callback=_common,
        context_settings={"help_option_names": ["-h", "--help"]},
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        rich_markup_mode=None,
    )
