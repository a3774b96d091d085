"""`fencepost test`: test a lock by injecting each fault at each request of its protocol."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from cluster.pip_requirements import INSTALLED
from cluster.quantities import NS_PER_MS
from fencepost.basics.atomic_files import has_earlier_output, write_text
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.campaigns.locktest import runner
from fencepost.campaigns.locktest.clusters import upgrades
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.pages import html_report, summary
from fencepost.commands import fail_on
from fencepost.commands.adapter_options import adapter_scenario
from fencepost.commands.app import (
    EPILOG,
    ComposeOption,
    FromOption,
    ImpliedPlaceOption,
    JsonOption,
    OnHostsOption,
    QuietOption,
    StoreOption,
    expect_implied_place,
    expect_writable,
    make_console,
    print_json,
    write_file,
)
from fencepost.commands.simulation_options import connected, duration_ns
from fencepost.findings import accepted
from fencepost.output import junit, markdown
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import container_fields
from fencepost.scenario.lock_test import A_BUDGET, A_LEASE, BUDGET_NS_MIN, LEASE_MS, LEASES_MS, LockTestSpec
from fencepost.scenario.reader import override

app = typer.Typer()


@app.command("test", epilog=EPILOG)
def run_test(
    adapter: Annotated[
        str,
        typer.Argument(metavar="ADAPTER", help="MODULE, FILE.py:CLASS, a program's YAML file, or a shipped adapter."),
    ],
    thorough: Annotated[
        bool,
        typer.Option("--thorough", help="Also test every combination, pairs of faults, and holds of five minutes."),
    ] = False,
    only: Annotated[
        list[str] | None,
        typer.Option("--only", "-k", metavar="PATTERN", help="Run the cases whose name contains this. Repeatable."),
    ] = None,
    lease: Annotated[
        str, typer.Option(metavar="DURATION", help="The lease duration. Some cases wait for it to expire.")
    ] = f"{LEASE_MS // 1000}s",
    seed: Annotated[
        int, typer.Option(min=0, help="Add this slice of the combinations that --thorough runs in full. 0 adds none.")
    ] = 0,
    system: Annotated[str | None, typer.Option(metavar="NAME", help="Override the adapter's server.")] = None,
    compose: ComposeOption = None,
    hosts: OnHostsOption = None,
    place: ImpliedPlaceOption = None,
    previous: FromOption = None,
    version: Annotated[
        str | None, typer.Option("--library-version", metavar="VERSION", help="Override the library's version.")
    ] = None,
    installed: Annotated[
        bool, typer.Option("--installed", help="Use the library from Fencepost's own Python environment.")
    ] = False,
    jobs: Annotated[
        int | None,
        typer.Option(
            "--jobs", "-j", min=1, help="The most cases, and the most clusters, at once. Default: as CPU allows."
        ),
    ] = None,
    engine: Annotated[
        str | None,
        typer.Option(metavar="ADDRESS", help="Run the cluster cases on Dask: dask://HOST:PORT of its scheduler."),
    ] = None,
    no_fork: Annotated[
        bool, typer.Option("--no-fork", help="Start each Python client as a new process instead of a fork. Slower.")
    ] = False,
    # Every case runs anyway. Scripts written for earlier releases still pass this.
    _keep_going: Annotated[bool, typer.Option("--keep-going", hidden=True)] = False,
    exit_first: Annotated[
        bool, typer.Option("--exit-first", "-x", help="Stop at the first confirmed failure that is not tolerated.")
    ] = False,
    budget: Annotated[
        str | None,
        typer.Option(
            "--for", metavar="DURATION", help="Run the most valuable cases that fit into this time, such as 5m."
        ),
    ] = None,
    fails_on: Annotated[
        list[str] | None,
        typer.Option("--fail-on", metavar="any|safety", help="Which failures give exit code 1. Default: any."),
    ] = None,
    accepted_file: Annotated[
        Path | None, typer.Option("--accepted", metavar="FILE", help="Known failures that do not fail the test.")
    ] = None,
    junit_file: Annotated[Path | None, typer.Option("--junit", metavar="FILE", help="Write JUnit XML.")] = None,
    html_file: Annotated[
        Path | None, typer.Option("--html", metavar="FILE", help="Write a copy of the HTML report.")
    ] = None,
    markdown_file: Annotated[
        Path | None, typer.Option("--markdown", metavar="FILE", help="Write the summary as Markdown, for CI.")
    ] = None,
    store: StoreOption = Path("store"),
    quiet: QuietOption = False,
    verbose: Annotated[
        bool,
        typer.Option("--verbose", "-v", help="Also print all notes and tables, and the log on stderr."),
    ] = False,
    as_json: JsonOption = False,
) -> None:
    """Test a lock by injecting each fault at each of its requests.

    Start here: it needs only an adapter. If a cluster passes, `fencepost fuzz` searches it for rarer races.

    Says whether the lock is safe, and names the request and the line behind each failure.
    On a cluster, in containers (--compose) or on your hosts (--hosts), it also restarts, pauses and partitions nodes.
    """
    for path in filter(None, (junit_file, html_file, markdown_file)):
        # If this test is killed or refused, a CI server would publish the earlier result as its own.
        with contextlib.suppress(OSError):
            if has_earlier_output(path):
                path.unlink()
    expect_implied_place(place, hosts)
    if installed and version is not None:
        raise UserError("use either --installed or --library-version")
    for path in filter(None, (junit_file, html_file, markdown_file)):
        expect_writable(path)
    safety_only = fail_on.SAFETY in fail_on.parse(fails_on, (fail_on.ANY, fail_on.SAFETY))
    tolerance = Tolerance(safety_only, {} if accepted_file is None else accepted.load(accepted_file))
    version = INSTALLED if installed else version or None
    lease_ms = duration_ns("--lease", lease) // NS_PER_MS
    if lease_ms not in LEASES_MS:
        raise UserError(f"--lease: found {lease!r}; expected {A_LEASE}")
    budget_ns = None if budget is None else duration_ns("--for", budget)
    if budget_ns is not None and budget_ns < BUDGET_NS_MIN:
        raise UserError(f"--for: found {budget!r}; expected {A_BUDGET}")
    spec = LockTestSpec(thorough, lease_ms, tuple(only or ()), fork=not no_fork, budget_ns=budget_ns)
    scenario = override(adapter_scenario(adapter, spec, system, compose, hosts), version=version, seed=seed)
    scenario = container_fields.with_previous(scenario, previous)
    if previous is not None and not upgrades.is_tested(scenario):
        raise UserError(f"--from needs {upgrades.NEEDS}, and -k must not exclude {upgrades.CASE}")
    console = make_console(as_json, quiet=quiet, verbose=verbose)
    late = Interrupts()
    with contextlib.ExitStack() as stack, connected(engine) as dask:
        result, _ = runner.run(
            scenario,
            store,
            console,
            jobs,
            tolerance=tolerance,
            exit_first=exit_first,
            verbose=verbose,
            dask=dask,
        )
        stack.enter_context(late.deferred(Path(result.folder)))
        if as_json:
            print_json(msgspec.to_builtins(result))
        elif quiet:
            print(f"{result.verdict.upper():<12}{result.folder}")
        if junit_file is not None:
            write_file(junit_file, lambda path: junit.write(path, summary.of(result)))
        if html_file is not None:
            write_file(html_file, lambda path: write_text(path, html_report.render(result, path.parent)))
        if markdown_file is not None:
            write_file(markdown_file, lambda path: write_text(path, markdown.page(summary.of(result, drawn=True))))
    if late.first is not None:  # the result is complete, but a script must not go on after Ctrl-C
        console.out(f"{summary.of(result).headline}; {late.first} came after the test had ended", highlight=False)
        raise Finished(result.exit_code or Exit.UNKNOWN)
    raise Finished(result.exit_code)
