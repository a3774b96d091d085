"""`fencepost audit` and `audit verify`."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.terminal_escaping import indented
from fencepost.commands.adapter_options import names_adapter
from fencepost.commands.app import (
    EPILOG,
    FromOption,
    ImpliedPlaceOption,
    OnHostsOption,
    expect_implied_place,
    make_console,
)
from fencepost.commands.fail_on import ANY, SAFETY
from fencepost.commands.fail_on import parse as parse_fail_on
from fencepost.gates.audit import runner, verification
from fencepost.gates.audit.assessment import FAILED, PASSED, WARNED
from fencepost.output import terminal
from fencepost.results.entries.bug_entry import wrapped
from fencepost.scenario import release_artefacts

_STRICT_EXITS = {PASSED: Exit.VALID, WARNED: Exit.COVERAGE, FAILED: Exit.VIOLATED}
StrictOption = Annotated[bool, typer.Option("--strict", help="Exit with 0 only for PASSED, and with 3 for WARNED.")]


class _DefaultToRun(TyperGroup):
    """Reads `audit SUITE ...` as `audit run SUITE ...`."""

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        if args and args[0] not in (*self.commands, *ctx.help_option_names):
            args = ["run", *args]
        return super().parse_args(ctx, args)

    def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
        suites = self.commands["run"].params[0]
        return [*super().shell_complete(ctx, incomplete), *suites.shell_complete(ctx, incomplete)]


app = typer.Typer()
_HELP = "Test a release, and keep the evidence. `audit SUITE` is short for `audit run SUITE`."
audit_app = typer.Typer(cls=_DefaultToRun, help=_HELP, no_args_is_help=True)
app.add_typer(audit_app, name="audit")


@audit_app.command("run", epilog=EPILOG)
def audit_run(
    scenarios: Annotated[
        list[Path], typer.Argument(metavar="SUITE...", help="Suites, scenarios, folders of them, or an adapter.")
    ],
    subject: Annotated[
        str, typer.Option(metavar=release_artefacts.METAVAR, help="The wheel, sdist, folder, program or image to test.")
    ],
    out: Annotated[Path, typer.Option(metavar="DIR", help="A new directory for the report, statement and runs.")],
    strict: StrictOption = False,
    baseline: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="The previous release's audit, or a store. Its bugs are replayed."),
    ] = None,
    previous: FromOption = None,
    hosts: OnHostsOption = None,
    place: ImpliedPlaceOption = None,
    jobs: Annotated[int, typer.Option("--jobs", "-j", min=1, help="Number of parallel runs.")] = 1,
    seed: Annotated[int, typer.Option(min=0, help="Seed for the suite and its scenarios.")] = 0,
    key: Annotated[Path | None, typer.Option("--sign", metavar="KEY", help="Sign with this SSH key.")] = None,
    fail_on: Annotated[
        list[str] | None,
        typer.Option("--fail-on", metavar="any|safety", help="Fail on any violation (the default), or only on safety."),
    ] = None,
    keep_data: Annotated[
        bool, typer.Option("--keep-data", help="Include the servers' data of failures that may be a server's.")
    ] = False,
    build: Annotated[
        bool, typer.Option("--build", help="First build the image, wheel or sdist from this checkout, or else pull it.")
    ] = False,
    suite_only: Annotated[
        bool, typer.Option("--suite-only", help="Add no cases for the promises that the suite leaves untested.")
    ] = False,
) -> None:
    """Run a suite against a release artefact and record the result.

    The audit then runs the cases of `test` for each promise of the lock that is still untested, so an adapter needs no
    suite. It adds no fault on SSH hosts or existing servers.

    The artefact (--subject) replaces the package, program or image of the same name in the scenarios. If no scenario
    uses it, the audit says so and cannot pass. On SSH hosts, it must be the file or folder that is
    installed there. Exit codes are those of `suite`, so WARNED exits with 0 unless you add --strict.
    """
    expect_implied_place(place, hosts)
    console = make_console(False)
    only_safety = SAFETY in parse_fail_on(fail_on, (ANY, SAFETY))
    adapters = [path for path in scenarios if not path.is_dir() and names_adapter(path)]
    if adapters and suite_only:
        raise UserError(f"--suite-only: {adapters[0]} is an adapter, so nothing would run; name a suite instead")
    audit = runner.run(
        [path for path in scenarios if path not in adapters],
        subject,
        out,
        console,
        baseline=baseline,
        jobs=jobs,
        seed=seed,
        key=key,
        only_safety=only_safety,
        previous=previous,
        keep_data=keep_data,
        hosts=hosts,
        build=build,
        adapters=list(map(str, adapters)),
        suite_only=suite_only,
    )
    terminal.show(audit.summary(out), console)
    raise Finished(audit.assessment.result.exit if strict else audit.assessment.suite.exit)


@audit_app.command("verify")
def audit_verify(
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="An audit's directory.")],
    strict: StrictOption = False,
    signers: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Trusted keys, in SSH's allowed signers format.")
    ] = None,
    identity: Annotated[str | None, typer.Option(metavar="NAME", help="Require a signature by this identity.")] = None,
    subject: Annotated[
        str | None, typer.Option(metavar=release_artefacts.METAVAR, help="Require that this is what was audited.")
    ] = None,
    verbose: Annotated[bool, typer.Option("--verbose", "-v", help="Also print the details of each run.")] = False,
) -> None:
    """Check an audit's files and signature, and derive its result again.

    Exits with 0 if the stored runs support the audit's stated result, even a FAILED one, and with 1 otherwise.
    To gate a release, add --strict: the audit must then also be PASSED, under the current rules.
    """
    if (signers is None) is not (identity is None):
        raise UserError("--signers and --identity must be given together")
    found = verification.verify(folder, signers, identity, subject)
    facts = [(label, text) for label, text in found.facts if verbose or label != verification.DETAIL]
    if hidden := len(found.facts) - len(facts):
        facts.append(("details", f"-v shows {hidden} more"))
    for label, text in facts:
        print(*wrapped(f"{label:<11} ", text), sep="\n")
    for problem in found.problems:
        print(indented(f"problem     {problem}"))
    state = "does not verify" if found.problems else "intact, signed" if found.signed else "intact, not signed"
    if strict and not found.problems:
        state += f", {found.result}"
    print(indented(f"{folder}: {state}" + (f"; but {found.mismatch}" if found.mismatch else "")))
    if found.problems or found.mismatch:
        raise Finished(Exit.VIOLATED)
    raise Finished(_STRICT_EXITS[found.result] if strict else Exit.VALID)
