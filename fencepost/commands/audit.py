"""`fencepost audit`: a release against its last one, with evidence; `audit verify`: whether that is still whole."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated

import jinja2
import typer
from typer.core import TyperGroup

from fencepost.audit import evidence
from fencepost.audit.report import Audit, Subject
from fencepost.commands.app import EPILOG, make_console
from fencepost.exits import Exit, Finished, UserError
from fencepost.files import write_json, write_text
from fencepost.store import index
from fencepost.store.index import Run
from fencepost.suites import comparison, runner, sanity_checks, tables
from fencepost.suites import suite as suites
from fencepost.suites.journal import Journal
from fencepost.suites.planning import Plan
from fencepost.terminal import harmless

app = typer.Typer()


class _RunUnlessToldOtherwise(TyperGroup):
    """`audit SUITE ...` is `audit run SUITE ...`."""

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        if args and args[0] not in (*self.commands, *ctx.help_option_names):
            args = ["run", *args]
        return super().parse_args(ctx, args)


audit_app = typer.Typer(
    cls=_RunUnlessToldOtherwise, help="Test a release, and keep the evidence.", no_args_is_help=True
)
app.add_typer(audit_app, name="audit")


@audit_app.command("run", epilog=EPILOG)
def audit_run(
    scenarios: Annotated[list[Path], typer.Argument(metavar="SUITE...", help="Suites, scenarios or folders of them.")],
    subject: Annotated[str, typer.Option(metavar="FILE|NAME@sha256:SUM", help="What is to be released.")],
    out: Annotated[Path, typer.Option(metavar="DIR", help="A new folder for page, statement and evidence.")],
    baseline: Annotated[
        Path | None, typer.Option(metavar="DIR", help="The last release's audit, or a store of its runs.")
    ] = None,
    jobs: Annotated[int, typer.Option("--jobs", "-j", min=1, help="How many run side by side.")] = 1,
    seed: Annotated[int, typer.Option(min=0, help="For what the suite draws.")] = 0,
    key: Annotated[Path | None, typer.Option("--sign", metavar="KEY", help="Sign it by this SSH key.")] = None,
) -> None:
    """Run a suite against a release, and write down what it says.

    The same scenarios of the last release (--baseline) show what got worse. Exits as `suite` does.
    """
    console, released = make_console(False), _subject(subject)
    if out.exists() and (not out.is_dir() or any(out.iterdir())):
        raise UserError(f"{out}: is there already; an audit needs a folder of its own")
    store = out / evidence.RUNS
    store.mkdir(parents=True)
    before = [] if baseline is None else _runs(baseline)
    planned, name = suites.collect(scenarios, seed), suites.title(scenarios)
    entries = runner.run(Plan(planned, seed=seed), Journal(None, seed), store, console, jobs)
    summary = suites.Summary(name, tuple(entries), tuple(sanity_checks.doubts(entries)))
    after = index.runs(store, keep=False)
    rows = comparison.compare(before, after) if before else []
    ran = sorted({f"{run.version or run.scenario} at {run.place}" for run in after})
    audit = Audit(released, summary, rows, None if baseline is None else str(baseline), seed, ran)
    for run in after:
        if why := evidence.prove(store / run.folder):
            console.print(f"no proof    {run.folder}: {why}", style="dim", markup=False)
    (store / "latest").unlink(missing_ok=True)  # a link is no evidence
    environment = jinja2.Environment(loader=jinja2.PackageLoader("fencepost", "templates"), autoescape=True)
    write_text(out / evidence.PAGE, environment.get_template("audit.html").render(audit=audit))
    write_json(out / evidence.STATEMENT, audit.statement(evidence.write_sums(out), evidence.SUMS))
    if key is not None:
        evidence.sign(out, key)
    console.print(tables.summary_table(summary), soft_wrap=True)
    console.print(f"what ran    {audit.facts['what ran']}", markup=False, highlight=False)
    console.print(f"audit       {audit.headline}: {out / evidence.PAGE}", markup=False, highlight=False)
    raise Finished(summary.exit)


@audit_app.command("verify")
def audit_verify(
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="The folder of an audit.")],
    signers: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Who may sign, as in SSH's allowed signers file.")
    ] = None,
    identity: Annotated[str | None, typer.Option(metavar="NAME", help="Who has to have signed.")] = None,
) -> None:
    """Check an audit's files, proofs and signature.

    Exits with 1 when anything is not as it was. Nothing that the audit says of itself is believed.
    """
    if (signers is None) is not (identity is None):
        raise UserError("--signers and --identity belong together")
    found = list(evidence.problems(folder, signers, identity))
    for problem in found:
        print(harmless(problem))
    if not found:
        signed = "signed" if (folder / evidence.SIGNATURE).exists() else "not signed"
        print(f"{folder}: whole, {signed}")
    raise Finished(Exit.VIOLATED if found else Exit.VALID)


def _runs(baseline: Path) -> list[Run]:
    """Of an audit, or of a store."""
    audited = baseline / evidence.RUNS
    return index.runs(audited if audited.is_dir() else baseline, keep=False)


def _subject(text: str) -> Subject:
    if Path(text).is_file():
        return Subject(Path(text).name, evidence.digest(Path(text)))
    name, at, sha256 = text.partition("@sha256:")
    if not (name and at and re.fullmatch("[0-9a-f]{64}", sha256)):
        raise UserError(f"--subject: found {text!r}; expected a file, or a name and its sum as NAME@sha256:SUM")
    return Subject(name, sha256)
