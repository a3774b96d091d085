"""The commands on recorded histories."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
from msgspec import structs

from checker import Results
from fencepost.commands.app import EPILOG, JsonOption, QuietOption, print_json, write_file
from fencepost.console import verdicts
from fencepost.exits import Exit, Finished, UserError, worst
from fencepost.histories import certificates, external_formats, recordings
from fencepost.histories import check as checking
from fencepost.histories.request import Request
from fencepost.terminal import harmless

app = typer.Typer()


HistoryArgument = Annotated[Path, typer.Argument(metavar="HISTORY", help="A history file.")]
FormatOption = Annotated[
    str,
    typer.Option(
        "--format", metavar="NAME", help="auto, jsonl, json, edn, jepsen-log or kv-log; auto looks for itself."
    ),
]


@app.command(epilog=EPILOG)
def check(
    histories: Annotated[
        list[Path],
        typer.Argument(
            metavar="HISTORY",
            help="A history, the folder of a run or of fencepost.watch, or - for standard input.",
        ),
    ],
    claims: Annotated[
        list[str] | None,
        typer.Option(metavar="CLAIM,...", help="The claims to check; without it, those that need only clients."),
    ] = None,
    clock_error: Annotated[
        str | None,
        typer.Option(
            "--clock-error",
            metavar="SHARE|DURATION",
            help="Declared error of the lease clocks, such as 1% (default 0). Of recordings also how far the clocks of"
            " hosts may be apart, such as 100ms.",
        ),
    ] = None,
    tokens_span_keys: Annotated[
        bool, typer.Option("--tokens-span-keys", help="The service promises tokens that increase over all keys.")
    ] = False,
    tokens_dense: Annotated[
        bool,
        typer.Option("--tokens-dense", help="Tokens leave no gaps, and the history holds every acquire."),
    ] = False,
    settle: Annotated[
        bool,
        typer.Option(help="Settle operations of unknown outcome from the nodes' log, where there is one."),
    ] = True,
    report: Annotated[Path | None, typer.Option(metavar="FILE", help="Write a report (HTML) there.")] = None,
    draw: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Draw each finding that cites operations there, as SVG.")
    ] = None,
    sub_history: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Write the smallest parts of the history that are refused as well there."),
    ] = None,
    certificate: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write proofs of the verdicts there, for `verify`.")
    ] = None,
    format: FormatOption = "auto",
    maps: Annotated[
        list[str] | None,
        typer.Option("--map", metavar="THEIRS=OURS", help="An operation's other name, such as seize=acquire."),
    ] = None,
    map_errors: Annotated[
        list[str] | None,
        typer.Option("--map-error", metavar="THEIRS=OURS", help="An error's other name, such as busy=held."),
    ] = None,
    map_fields: Annotated[
        list[str] | None,
        typer.Option("--map-field", metavar="THEIRS=OURS", help="Rename a field, such as value=key or Input.Kind=f."),
    ] = None,
    time_unit: Annotated[
        str | None,
        typer.Option(metavar="ns|us|ms|s", help="The unit of numeric times. Default: ns, or s if any has a fraction."),
    ] = None,
    token: Annotated[str | None, typer.Option(metavar="FIELD", help="Where in a value the token is.")] = None,
    key: Annotated[str, typer.Option(help="The key of operations that name none.")] = "lock",
    model: Annotated[
        str | None,
        typer.Option(metavar="NAME|MODULE:CLASS", help="Search for an order that fits this model; needs no tokens."),
    ] = None,
    independent: Annotated[
        bool, typer.Option("--independent", help="With --model: values are pairs of a key and a value.")
    ] = False,
    initial: Annotated[
        str | None,
        typer.Option(metavar="VALUE", help="With --model register: its value at the start. Without it: nothing or 0."),
    ] = None,
    nil_unknown: Annotated[
        bool, typer.Option("--nil-unknown", help="With --model register: a read of nil does not say what it saw.")
    ] = False,
    seconds: Annotated[float, typer.Option(help="With --model: what the search may take.")] = 60.0,
    megabytes: Annotated[int, typer.Option(help="With --model: what the search may take.")] = 2000,
    engine: Annotated[
        str,
        typer.Option(metavar="auto|columns|python", help="How long histories are checked; the answers are the same."),
    ] = "auto",
    jobs: Annotated[
        int, typer.Option(metavar="N", help="Processes that check a long history; 0: as many as there are processors.")
    ] = 0,
    fields: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE|NAME", help="Check logs with this field map, or with client-go, patroni or shedlock."
        ),
    ] = None,
    all_recorded: Annotated[
        bool, typer.Option("--all-recorded", help="Of recordings: all clients of these locks are in them.")
    ] = False,
    quiet: QuietOption = False,
    as_json: JsonOption = False,
) -> None:
    """Check a recorded history.

    Given the folder of a run, its scenario says which claims, which clock error and which coverage; a run that was
    interrupted has no verdict then, unless it shows a violation. Histories of Jepsen (history.edn, history.txt, its
    log, or the folder), of Porcupine, and other JSON are recognised, also compressed. Models: register, cas-register,
    mutex, owner-mutex, leased-mutex, reentrant-mutex, fenced-mutex, reentrant-fenced-mutex, semaphore, read-write-lock,
    fifo-queue, set, key-value, or a class of your own.
    """
    names = [name.strip() for name in ",".join(claims).split(",") if name.strip()] if claims else None
    reading = external_formats.reading(
        format,
        maps or [],
        map_errors or [],
        token,
        key,
        model,
        independent,
        seconds,
        megabytes,
        initial,
        nil_unknown,
        map_fields or [],
        time_unit,
    )
    if model is not None and (report is not None or certificate is not None or names is not None):
        raise UserError("--model checks one thing; --claims, --report and --certificate are for histories of locks")
    history = histories[0]
    recorded = fields is not None or recordings.is_recording(history)
    if not recorded and (all_recorded or len(histories) > 1):
        what = "--all-recorded" if all_recorded else "several files"
        raise UserError(f"{what}: for folders of fencepost.watch, and for logs with --fields")
    with nullcontext(history) if recorded else external_formats.opened(history) as path:
        if recorded:
            found = recordings.recorded(histories, clock_error, all_recorded, fields)
            request = checking.of_recording(found, names)
        else:
            request = checking.request(path, names, clock_error, tokens_span_keys, reading, engine, settle, jobs)
        request = structs.replace(request, name=history)
        if tokens_dense:
            request = structs.replace(request, options=replace(request.options, tokens_dense=True))
        if certificate is not None and (recorded or external_formats.is_foreign(request.path, reading)):
            raise UserError(
                f"--certificate is for histories in our own format; `fencepost export` makes one of {history}"
            )
        results, events = checking.check(request, events_wanted=report is not None)
        document, code = results.to_dict(), Exit(results.exit_code)
        lines = [] if quiet else [*verdicts.results_lines(results, request.options.coverage)]
        if request.cut_short is not None and code is not Exit.VIOLATED:
            document, code = {**document, "verdict": "unknown"}, Exit.UNKNOWN
            lines.append(verdicts.no_verdict_line(results, "UNKNOWN: the run did not come to its end"))
        else:
            lines.append(verdicts.verdict_line(results))
        if request.cut_short is not None:
            document["cut_short"] = request.cut_short
            lines.append(harmless(f"cut short   {request.cut_short}"))
        verdicts.show(lines, err=as_json)
        extras: list[Callable[[], Iterable[str]]] = []
        if report is not None:
            extras.append(lambda: checking.write_report(report, events, document, request))
        if draw is not None:
            extras.append(lambda: (f"drawing     {file}" for file in checking.draw(results, draw)))
        if sub_history is not None:
            parts = sub_history
            extras.append(
                lambda: (f"part        {file}" for file in checking.write_parts(results, request, events, parts))
            )
        if certificate is not None:
            extras.append(lambda: _write_certificate(request, results, certificate))
        code = worst([code, *(_add(extra, err=as_json or quiet) for extra in extras)])
        if as_json:
            print_json(document)
        raise Finished(code)


def _add(extra: Callable[[], Iterable[str]], *, err: bool) -> Exit:
    """Make what was asked for beside the verdict, and say so. The verdict is there: what goes wrong never hides it."""
    try:
        for line in extra():
            typer.echo(harmless(line), err=err)
    except UserError as problem:
        print(harmless(f"fencepost: {problem}"), file=sys.stderr)
        return Exit.BAD_INPUT
    return Exit.VALID


def _write_certificate(request: Request, results: Results, path: Path) -> Iterator[str]:
    written = certificates.write(request.path, path, results, request.options)
    yield f"certificate {path} ({', '.join(f'{claim}: {proof.verdict}' for claim, proof in written.proofs.items())})"
    for claim, why in written.unproved.items():
        yield f"            no proof: {claim} ({why})"


@app.command(epilog=EPILOG)
def verify(
    history: Annotated[Path, typer.Argument(metavar="HISTORY", help="A history file, or the folder of a run.")],
    certificate: Annotated[Path, typer.Argument(metavar="CERTIFICATE", help="From `check --certificate`.")],
    as_json: JsonOption = False,
) -> None:
    """Verify a certificate of `check`, without trusting the checker.

    Exits with 0 when it proves that claims hold, 1 when it proves that one was violated, 254 when it proves nothing.
    """
    with external_formats.opened(history) as path:
        proved = certificates.verify(path, certificate)
    if as_json:
        print_json(proved.to_dict())
    else:
        print("\n".join(proved.lines(history)))
    raise Finished(Exit.VALID if proved.verdict == "valid" else Exit.VIOLATED)


@app.command(epilog=EPILOG)
def export(
    history: HistoryArgument,
    target: Annotated[
        str, typer.Option("--to", metavar="edn|perfetto|jsonl|graphml", help="The format to write.")
    ] = "edn",
    output: Annotated[Path | None, typer.Option("--output", "-o", metavar="FILE", help="Instead of stdout.")] = None,
    format: FormatOption = "auto",
) -> None:
    """Write a history in another format.

    The formats are Jepsen's EDN, a trace for Perfetto (ui.perfetto.dev), Fencepost's JSON Lines, and the precedence
    graph of the grants as GraphML. For a run directory, the graph uses the run's promises and assumptions. Control
    characters are escaped on a terminal.
    """
    with external_formats.opened(history) as path:
        request = checking.request(path, None, None, False)
        parts = external_formats.export(request.path, format, target, request.options)
    if output is not None:
        write_file(output, lambda path: external_formats.write(path, parts))
    else:
        shown = harmless if sys.stdout.isatty() else str
        for part in parts:
            print(shown(part), end="")
    raise Finished(Exit.VALID)


@app.command(epilog=EPILOG)
def lint(history: HistoryArgument, format: FormatOption = "auto") -> None:
    """Name what is suspicious in a history.

    That is what is well-formed and hardly what was meant, such as a timeout that counts as a failure. Exits with 0
    whatever is found.
    """
    with external_formats.opened(history) as path:
        found = external_formats.suspicions(path, format)
    for line in found or ["nothing suspicious"]:
        print(harmless(f"{history}: {line}"))
    raise Finished(Exit.VALID)
