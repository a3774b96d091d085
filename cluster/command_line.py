"""What the console scripts have in common: one look, and subcommands that are loaded when they are called.

typer makes a command of each function's signature, all of them for each call. That, and loading what they need, takes
longer than most commands do; so a `Program` does both for the one that is called. To list them takes their names and
first sentences only.
"""

from __future__ import annotations

import importlib
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup
from typer.models import CommandInfo, TyperInfo

Command = TyperCommand | TyperGroup


def _print_version(context: typer.Context, value: bool) -> None:
    if value:
        from importlib import metadata

        try:
            version = metadata.version("fencepost")
        except metadata.PackageNotFoundError:
            version = "unknown"
        print(context.command.name, version)
        raise typer.Exit


def _common(
    _: Annotated[
        bool, typer.Option("--version", "-V", callback=_print_version, is_eager=True, help="Print the version.")
    ] = False,
) -> None:
    pass


class Program(typer.Typer):
    """The subcommands of one console script. `modules`: those that add some of them, and which, in the order of the
    help; without it, all are there when they are first asked for. `defaults`: what options are where nobody says, for a
    command's name and its options, as parameters by the names that they have on the command line."""

    def __init__(
        self,
        name: str,
        text: str,
        *,
        modules: Mapping[str, Sequence[str]] | None = None,
        defaults: Callable[[str, dict[str, str]], dict[str, Any]] | None = None,
        **settings: Any,
    ):
        super().__init__(
            name=name,
            help=text,
            cls=_Group,
            context_settings={"help_option_names": ["-h", "--help"]},
            no_args_is_help=True,
            pretty_exceptions_enable=False,
            rich_markup_mode=None,
            **settings,
        )
        self.callback()(_common)
        self.defaults = defaults
        self.homes = {name: module for module, names in (modules or {}).items() for name in names}

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self.command_line()(*args, **kwargs)

    def names(self) -> set[str]:
        """Of all commands and their options, without dashes in front."""
        plain = copy(self)
        plain.defaults = None
        commands = _Commands(plain)
        return {*commands, *(name for command in commands.values() for name in _options(command))}

    def command_line(self) -> TyperGroup:
        """All of it, as typer makes it."""
        bare = copy(self)
        bare.registered_commands, bare.registered_groups = [], []
        group = typer.main.get_command(bare)
        assert isinstance(group, TyperGroup)
        group.commands = _Commands(self)  # type: ignore[assignment]  # which nobody changes
        return group


def _options(command: Command) -> dict[str, str]:
    """Parameters, by the names that they have on the command line."""
    options = [one for one in command.params if one.param_type_name == "option"]
    return {max(one.opts, key=len).removeprefix("--"): str(one.name) for one in options}


class _Commands(Mapping[str, Command]):
    """Subcommands by their names, each made when it is asked for."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._made: dict[str, Command] = {}

    def __iter__(self) -> Iterator[str]:
        return iter(self._program.homes or self._infos())

    def __len__(self) -> int:
        return len(list(iter(self)))

    def __getitem__(self, name: str) -> Command:
        if name not in self._made:
            alone = typer.Typer(pretty_exceptions_enable=False, rich_markup_mode=None, add_completion=False)
            info = self._info(name)
            if isinstance(info, CommandInfo):
                assert info.callback is not None
                # Annotations are text, which typer would evaluate four times.
                info.callback.__annotations__ = inspect.get_annotations(info.callback, eval_str=True)
                alone.registered_commands = [info]
                made = typer.main.get_command(alone)
            else:
                alone.registered_groups = [info]
                group = typer.main.get_command(alone)
                assert isinstance(group, TyperGroup)
                made = group.commands[name]
            assert isinstance(made, Command)
            if self._program.defaults is not None and isinstance(made, TyperCommand):
                defaults = self._program.defaults(name, _options(made))
                made.context_settings = {**made.context_settings, "default_map": defaults}
            self._made[name] = made
        return self._made[name]

    def outline(self, name: str) -> Command:
        """The command without its parameters."""
        info = self._info(name)
        if isinstance(info, CommandInfo):
            text = info.help or inspect.getdoc(info.callback)
            return TyperCommand(name, help=text, hidden=info.hidden, deprecated=info.deprecated)
        assert info.typer_instance is not None
        return TyperCommand(name, help=str(info.typer_instance.info.help))

    def _info(self, name: str) -> CommandInfo | TyperInfo:
        if name in self._program.homes:
            importlib.import_module(self._program.homes[name])
        return self._infos()[name]

    def _infos(self) -> dict[str, CommandInfo | TyperInfo]:
        """Of what is loaded."""
        infos: dict[str, CommandInfo | TyperInfo] = {}
        for command in self._program.registered_commands:
            assert command.callback is not None
            infos[command.name or command.callback.__name__.replace("_", "-")] = command
        return infos | {str(group.name): group for group in self._program.registered_groups}


class _Group(TyperGroup):
    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        if args[:1] in (["help"], ["version"]):  # as with git and docker
            args = [*args[1:], f"--{args[0]}"]
        return super().parse_args(ctx, args)

    def invoke(self, ctx: typer.Context) -> Any:  # type: ignore[override]
        try:
            return super().invoke(ctx)
        except Exception as problem:
            # Behind any subcommand, without a line in the help of each. typer keeps the class of this error to itself.
            _print_version(ctx, getattr(problem, "option_name", None) == "--version")
            raise

    def list_commands(self, ctx: typer.Context) -> list[str]:  # type: ignore[override]
        return list(self.commands)

    def format_commands(self, ctx: typer.Context, formatter: Any) -> None:  # type: ignore[override]
        commands = self.commands
        if not isinstance(commands, _Commands):  # a group of a program's
            super().format_commands(ctx, formatter)
            return
        outlines = {name: outline for name in commands if not (outline := commands.outline(name)).hidden}
        room = formatter.width - 6 - max(map(len, outlines))
        with formatter.section("Commands"):
            formatter.write_dl([(name, outline.get_short_help_str(room)) for name, outline in outlines.items()])
