"""`fencepost explore`: model-check a small lockd cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer

from cluster.explore import Bounds, InvariantError, lines, mermaid
from fencepost.basics.atomic_files import write_text
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.campaigns.lockd_tools import model_checking
from fencepost.commands.app import (
    EPILOG,
    JsonOption,
    QuietOption,
    expect_writable,
    make_console,
    print_json,
    printer,
    write_file,
)
from fencepost.commands.simulation_options import known_mutant, seconds
from fencepost.runs.interrupts import terminable

app = typer.Typer()


@app.command(epilog=EPILOG)
def explore(
    bound: Annotated[
        list[str] | None,
        typer.Option("--bound", metavar="NAME=N", help="Set a search bound, such as timeouts=2. Repeatable."),
    ] = None,
    led: Annotated[
        bool | None, typer.Option("--led/--cold", help="Start with an elected leader, or with freshly started nodes.")
    ] = None,
    mutant: Annotated[
        str | None, typer.Option(metavar="NAME", help="Explore this mutant of lockd, with bounds that suit it.")
    ] = None,
    depth: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="The maximum number of events in a trace.")
    ] = None,
    for_: Annotated[str | None, typer.Option("--for", metavar="DURATION", help="Stop after this time.")] = None,
    out: Annotated[
        Path | None, typer.Option("--out", metavar="FILE", help="Write a violation's trace to this file, as Mermaid.")
    ] = None,
    quiet: QuietOption = False,
    as_json: JsonOption = False,
) -> None:
    """Check lockd's invariants in every state of a small cluster.

    The search is bounded and breadth-first, so a violation comes with its shortest trace. Exits with 1 if an invariant
    is violated. Ctrl-C prints the partial result and exits with 2.

    Size bounds: nodes, clients, in_flight (messages on one link). Bounds on the events in a trace: timeouts (of
    elections), crashes, losses (of messages), beats (heartbeats), requests, leases (expiries), gone (client
    disconnections), patience (wait timeouts). Switches, 0 or 1: reads, wait (acquires queue), slow_disks.
    """
    if mutant is not None:
        known_mutant(mutant)
    if out is not None:
        expect_writable(out)
    say = printer(make_console(as_json, quiet=quiet))
    setting = model_checking.setting_for(mutant)
    setting = replace(setting, bounds=_bounded(setting.bounds, bound or ()), led=setting.led if led is None else led)

    say(f"bounds      {setting.bounds.describe()}")
    try:
        with terminable():
            space, begin, explored = model_checking.run(
                setting, mutant, depth=depth, for_s=seconds(for_), observe=lambda so_far: say(so_far.describe())
            )
    except model_checking.InitialStateError as problem:
        raise UserError(f"--led: {problem}") from None
    except InvariantError as violation:
        raise UserError(f"the initial state already violates an invariant ({violation}); use --cold") from None
    if explored.interrupted:
        say("interrupted before all states were visited")
    trace = list(lines(space, explored.trace))
    for number, line in enumerate(trace, 1):
        if number == len(begin) + 1 and begin:
            say("    after this set-up:")
        way = f"{line.source} -> {line.target}" if line.target else line.source
        say(f"{number:>4}  {way:<16}{line.words}")
    say(explored.verdict())
    if out is not None and trace:
        write_file(out, lambda path: write_text(path, mermaid(trace)))
        say(f"written     {out}")
    if as_json:
        print_json(
            {
                **explored.to_dict(),
                "bounds": setting.bounds.to_dict(),
                "begin": len(begin),
                "trace": [line._asdict() for line in trace],
                **space.nodes.counts,
            }
        )
    elif quiet:
        print(explored.verdict())
    if explored.interrupted:
        raise Finished(Exit.UNKNOWN)
    raise Finished(Exit.VALID if explored.violation is None else Exit.VIOLATED)


def _bounded(bounds: Bounds, given: Sequence[str]) -> Bounds:
    """Return `bounds` with each `--bound NAME=N` in `given` applied. Raises UserError."""
    known = bounds.to_dict()
    for text in given:
        name, equals, number = text.partition("=")
        if name not in known or not equals or not number.isdecimal():
            raise UserError(f"--bound: found {text!r}; expected NAME=N, where NAME is one of {', '.join(known)}")
        value = int(number)
        low, high = bounds.limits(name)
        if not low <= value <= high:
            raise UserError(f"--bound: found {text!r}; {name} must be from {low} to {high}")
        chosen: dict[str, Any] = {name: bool(value) if isinstance(known[name], bool) else value}
        bounds = replace(bounds, **chosen)
    return bounds
