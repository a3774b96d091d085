"""`fencepost check`, `verify`, `export` and `lint`: the commands that read recorded histories."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from msgspec import structs

from checker import Results
from checker.formats import Format, Layout, Names
from fencepost.basics import masked_output, vocabulary
from fencepost.basics.exits import Exit, Finished, UserError, worst
from fencepost.basics.terminal_escaping import escape_controls, indented
from fencepost.commands.app import EPILOG, JsonOption, QuietOption, expect_writable, print_json, write_file, writing
from fencepost.gates.histories import check as checking
from fencepost.gates.histories import check_recordings, discovery, external_formats
from fencepost.gates.histories.check_options import Reading, Request
from fencepost.gates.histories.outcome import Outcome
from fencepost.output.console import verdicts

app = typer.Typer()


HistoryArgument = Annotated[Path, typer.Argument(metavar="HISTORY", help="A history file.")]
FormatOption = Annotated[
    str,
    typer.Option(
        "--format",
        metavar="NAME",
        help="The history's format: auto (detect it), jsonl, json, edn, jepsen-log or kv-log.",
    ),
]


@app.command(epilog=EPILOG)
def check(
    histories: Annotated[
        list[Path],
        typer.Argument(
            metavar="HISTORY",
            help="History files, runs, directories of them, a fencepost.watch recording, or - for standard input.",
        ),
    ],
    claims: Annotated[
        list[str] | None,
        typer.Option(metavar="CLAIM,...", help="The checks to run. Default: those that need only the history."),
    ] = None,
    clock_error: Annotated[
        str | None,
        typer.Option(
            "--clock-error",
            metavar="SHARE|DURATION",
            help="The assumed rate error of lease clocks, such as 1% (default 0). For recordings, also the maximum "
            "offset between the hosts' clocks, such as 100ms.",
        ),
    ] = None,
    tokens_span_keys: Annotated[
        bool, typer.Option("--tokens-span-keys", help="The service promises tokens that increase over all keys.")
    ] = False,
    tokens_dense: Annotated[
        bool,
        typer.Option("--tokens-dense", help="Tokens are consecutive, and the history has every acquire."),
    ] = False,
    definite_answers: Annotated[
        bool,
        typer.Option("--definite-answers", help='Each "not held" is the server\'s own answer, even after a fault.'),
    ] = False,
    settle: Annotated[
        bool,
        typer.Option(help="Resolve operations of unknown outcome from the nodes' logs, if available."),
    ] = True,
    report: Annotated[Path | None, typer.Option(metavar="FILE", help="Write an HTML report to this file.")] = None,
    draw: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Write an SVG of each violation's operations to this directory.")
    ] = None,
    sub_history: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Write a minimal sub-history per violation to this directory."),
    ] = None,
    certificate: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write proofs of the verdicts to this file, for `verify`.")
    ] = None,
    format: FormatOption = "auto",
    maps: Annotated[
        list[str] | None,
        typer.Option(
            "--map",
            metavar="THEIRS=OURS",
            help="Map an operation name in the history to Fencepost's, such as seize=acquire.",
        ),
    ] = None,
    map_errors: Annotated[
        list[str] | None,
        typer.Option(
            "--map-error",
            metavar="THEIRS=OURS",
            help="Map an error name in the history to Fencepost's, such as busy=held.",
        ),
    ] = None,
    map_fields: Annotated[
        list[str] | None,
        typer.Option(
            "--map-field",
            metavar="THEIRS=OURS",
            help="Map a field of the history to Fencepost's, such as value=key or Input.Kind=f.",
        ),
    ] = None,
    time_unit: Annotated[
        str | None,
        typer.Option(metavar="ns|us|ms|s", help="The unit of numeric times. Default: ns, or s if any has a fraction."),
    ] = None,
    token: Annotated[
        str | None,
        typer.Option(metavar="FIELD", help="The field of an operation's value that holds the fencing token."),
    ] = None,
    key: Annotated[str, typer.Option(help="The lock name for operations that have none.")] = "lock",
    model: Annotated[
        str | None,
        typer.Option(metavar="NAME|MODULE:CLASS", help="Check linearizability against this model. Needs no tokens."),
    ] = None,
    independent: Annotated[
        bool, typer.Option("--independent", help="With --model: values are pairs of a key and a value.")
    ] = False,
    initial: Annotated[
        str | None,
        typer.Option(metavar="VALUE", help="With --model register: the initial value. Default: nil or 0."),
    ] = None,
    nil_unknown: Annotated[
        bool, typer.Option("--nil-unknown", help="With --model register: treat a read of nil as an unknown value.")
    ] = False,
    seconds: Annotated[float, typer.Option(help="With --model: the search's time limit, in seconds.")] = 60.0,
    megabytes: Annotated[int, typer.Option(help="With --model: the search's memory limit, in megabytes.")] = 2000,
    engine: Annotated[
        str,
        typer.Option(metavar="auto|columns|python", help="How to check long histories. All give the same results."),
    ] = "auto",
    jobs: Annotated[
        int, typer.Option(metavar="N", help="Processes for many histories or a long one; 0 means one per core.")
    ] = 0,
    fields: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE|NAME", help="Read log files with this field map: a YAML file, client-go, patroni or shedlock."
        ),
    ] = None,
    all_recorded: Annotated[
        bool,
        typer.Option("--all-recorded", help="For recordings: assert that every client of these locks was recorded."),
    ] = False,
    junit: Annotated[Path | None, typer.Option(metavar="FILE", help="Write JUnit XML.")] = None,
    quiet: QuietOption = False,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Also print the table of chances.")] = False,
    as_json: JsonOption = False,
) -> None:
    """Check recorded histories.

    Several histories are checked in parallel, with one line for each; the exit code is the worst.

    For a run directory, the scenario supplies the checks, clock error and minimums; an interrupted run has no verdict
    unless it shows a violation. Jepsen histories (history.edn, history.txt, the log or the directory), Porcupine
    histories and other JSON are detected, even if compressed. Models: register, cas-register, mutex, owner-mutex,
    leased-mutex, reentrant-mutex, fenced-mutex, reentrant-fenced-mutex, semaphore, read-write-lock, fifo-queue, set,
    key-value, or your own class.
    """
    names = [name.strip() for name in ",".join(claims).split(",") if name.strip()] if claims else None
    mapped = Names(external_formats.pairs("--map", maps), external_formats.pairs("--map-error", map_errors), token, key)
    layout = Layout(external_formats.pairs("--map-field", map_fields), time_unit)
    settings = external_formats.model_settings(model, initial, nil_unknown, seconds, megabytes)
    file_format = external_formats.choice("--format", format, Format)
    reading = Reading(file_format, mapped, model, independent, seconds, megabytes, settings, layout)
    if model is not None and (report is not None or certificate is not None or names is not None):
        raise UserError(
            "--model cannot be combined with --claims, --report or --certificate, which apply to lock histories"
        )
    history = histories[0]
    recorded = fields is not None or check_recordings.is_recording(history)
    if recorded and certificate is not None:
        raise UserError("--certificate needs a history in one total order, which recordings and logs lack; omit it")
    if definite_answers and (recorded or model is not None):
        raise UserError("--definite-answers does not apply to recordings, logs or --model; omit it")
    if all_recorded and not recorded:
        raise UserError(
            "--all-recorded can be used only with a directory recorded by fencepost.watch, or with logs and --fields"
        )
    if junit is not None:
        expect_writable(junit)

    def adjusted(request: Request) -> Request:
        if definite_answers:
            options = replace(request.options, definite_answers=True)
            request = structs.replace(request, options=options, claims=(*request.claims, "answers"))
        dense = replace(request.options, tokens_dense=True)
        return structs.replace(request, options=dense) if tokens_dense else request

    def request_for(path: Path, jobs: int) -> Request:
        return adjusted(checking.request(path, names, clock_error, tokens_span_keys, reading, engine, settle, jobs))

    if not recorded:
        found = discovery.find(histories)
    else:
        found = discovery.Histories([history], discovery.beside_recordings(histories) if fields is None else [])
    if not recorded and (found.paths != [history] or len(histories) > 1):
        if any(output is not None for output in (report, draw, sub_history, certificate)):
            raise UserError("--report, --draw, --sub-history and --certificate need a single history")
        checking.validate(names, engine, jobs)
        if clock_error is not None:
            check_recordings.parse_share(clock_error)
        each = partial(request_for, jobs=1 if len(found.paths) > 1 else jobs)
        raise Finished(_check_many(found, each, jobs, junit, quiet=quiet, as_json=as_json))
    with nullcontext(history) if recorded else external_formats.opened(history) as path:
        if recorded:
            recording = check_recordings.recorded(histories, clock_error, all_recorded, fields, quiet=quiet)
            request = adjusted(checking.of_recording(recording, names))
        else:
            request = request_for(path, jobs)
        request = structs.replace(request, name=history)
        if certificate is not None and external_formats.is_foreign(request.path, reading):
            raise UserError(
                f"--certificate needs a history in Fencepost's format; convert {history} with `fencepost export`"
            )
        events_wanted = report is not None or (request.recorded is not None and sub_history is not None)
        results, events = checking.check(request, events_wanted)
        outcome = Outcome.of(history, results, request.cut_short)
        document, code = outcome.document, outcome.code
        lines = [] if quiet else [*verdicts.results_lines(results, request.options.coverage, verbose=verbose)]
        is_default = names is None and model is None and not recorded
        if not quiet and is_default and results.claims.keys().isdisjoint(("available", "recovery")):
            lines.append("not checked availability; select it with --claims available,errors,timely")
        if request.cut_short is not None:
            lines.append(indented(f"cut short   {request.cut_short}"))
        if found.ignored:
            from fencepost.gates.histories.many import ignored_lines

            lines += ignored_lines(found.ignored)
            document = {**document, "ignored": [str(file) for file in found.ignored]}
        is_unfinished = request.cut_short is not None and code is not Exit.VIOLATED
        news = f"the run did not finish; until then, {results.verdict}" if is_unfinished else verdicts.news(results)
        verdicts.show([*lines, verdicts.last_line(document["verdict"], news, results.seconds)], err=as_json)
        write = partial(_write_extra, err=as_json or quiet)
        written = [
            write(report, lambda file: checking.write_report(file, events, document, request)),
            write(draw, partial(checking.draw, results)),
            write(sub_history, partial(checking.write_parts, results, request, events)),
            write(certificate, partial(_write_certificate, request, results)),
            write(junit, partial(_write_junit, [outcome])),
        ]
        if as_json:
            print_json(document)
        raise Finished(worst([code, *written]))


def _check_many(
    found: discovery.Histories,
    request_for: Callable[[Path], Request],
    jobs: int,
    junit: Path | None,
    *,
    quiet: bool,
    as_json: bool,
) -> Exit:
    from fencepost.gates.histories import many

    if Path("-") in found.paths:
        raise UserError("standard input (-) cannot be checked together with other histories")
    outcomes = many.check(found, request_for, jobs, quiet=quiet, err=as_json)
    written = _write_extra(junit, partial(_write_junit, outcomes), err=as_json or quiet)
    if as_json:
        print_json(many.document(outcomes, found.ignored))
    return worst([written, *(outcome.code for outcome in outcomes)])


def _write_junit(outcomes: Sequence[Outcome], path: Path) -> Iterator[str]:
    from fencepost.gates.histories import junit

    write_file(path, lambda file: junit.write(file, outcomes))
    yield f"junit       {path}"


def _write_extra(path: Path | None, write: Callable[[Path], Iterable[str]], *, err: bool) -> Exit:
    """Write one optional output and print its lines. A failure is reported without hiding the verdict."""
    if path is None:
        return Exit.VALID
    try:
        with writing(path):
            lines = list(write(path))
    except UserError as problem:
        print(escape_controls(f"fencepost: {problem}"), file=sys.stderr)
        return Exit.BAD_INPUT
    verdicts.show(map(escape_controls, lines), err=err)
    return Exit.VALID


def _write_certificate(request: Request, results: Results, path: Path) -> Iterator[str]:
    from fencepost.gates.histories import certificates

    written = certificates.write(request.path, path, results, request.options)
    proved = (f"{vocabulary.check(claim)}: {proof.verdict}" for claim, proof in written.proofs.items())
    yield f"certificate {path} ({', '.join(proved)})"
    for claim, why in written.unproved.items():
        yield f"            no proof: {vocabulary.check(claim)} ({why})"


@app.command(epilog=EPILOG)
def verify(
    history: Annotated[Path, typer.Argument(metavar="HISTORY", help="A history file or a run directory.")],
    certificate: Annotated[Path, typer.Argument(metavar="CERTIFICATE", help="A file from `check --certificate`.")],
    as_json: JsonOption = False,
) -> None:
    """Verify a certificate from `check` without trusting the checker.

    Exits with 0 if the certificate proves that the checks pass, 1 if it proves a violation, and 254 if it is rejected.
    Checks without a proof are listed, and do not change the exit code.
    """
    from fencepost.gates.histories import certificates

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
    output: Annotated[
        Path | None, typer.Option("--output", "-o", metavar="FILE", help="Write to this file instead of stdout.")
    ] = None,
    format: FormatOption = "auto",
) -> None:
    """Write a history in another format.

    The formats are Jepsen's EDN, a trace for Perfetto (ui.perfetto.dev), Fencepost's JSON Lines, and the precedence
    graph of the grants as GraphML. For a run directory, the graph uses the run's promises and assumptions. Control
    characters are escaped on a terminal.
    """
    _expect_no_recording(history, "export")
    with external_formats.opened(history) as path:
        request = checking.request(path, None, None, False)
        parts = external_formats.export(request.path, format, target, request.options)
    if output is not None:
        write_file(output, lambda path: external_formats.write(path, parts))
    else:
        shown = escape_controls if sys.stdout.isatty() else str
        for part in parts:
            print(shown(part), end="", file=masked_output.unmasked(sys.stdout))


@app.command(epilog=EPILOG)
def lint(history: HistoryArgument, format: FormatOption = "auto") -> None:
    """Report suspicious entries in a history.

    Such entries are well-formed but probably unintended, such as a timeout recorded as a failure. The exit code is 0
    even if there are some.
    """
    _expect_no_recording(history, "lint")
    with external_formats.opened(history) as path:
        found = external_formats.suspicions(path, format)
    for line in found or ["nothing suspicious"]:
        print(indented(f"{history}: {line}"))


def _expect_no_recording(history: Path, command: str) -> None:
    if check_recordings.is_recording(history):
        raise UserError(
            f"{history} is a recording of fencepost.watch, which `{command}` cannot read; use `fencepost check`"
        )
