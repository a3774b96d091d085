"""The pages of `fencepost serve`.

They expose only the files of one store. A run is looked up in the index by name, and a case among its run's, so no path
from a browser is opened. The templates escape users' text. To prevent DNS rebinding, only requests for the listening
addresses are answered; beyond loopback, a token is required as well.
"""

from __future__ import annotations

import hmac
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from starlette.applications import Starlette
from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.middleware.trustedhost import TrustedHostMiddleware
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, PlainTextResponse, RedirectResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from checker.grouping import grouped
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import quoted
from fencepost.findings import accepted
from fencepost.findings import storage as findings
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import State, TrackedBug
from fencepost.gates.suites import comparison, journal
from fencepost.gates.web.live import Progress, progress
from fencepost.gates.web.recovery_trends import recoveries
from fencepost.gates.web.runs import Runs
from fencepost.output import report
from fencepost.results.entries import node_logs
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.store.index import Run

#: Runs on a page, and suite runs in a finding's chart.
RUNS_MAX = 200
SUITE_RUNS_MAX = 14
#: Columns on the releases page.
VERSIONS_MAX = 6
#: Files of a run that can be read in the browser.
FILES = ("report.html", "repro.yaml", "run.json", "results.json", "history.jsonl", "harness.log", "scenario.yaml")
_TOKEN = "fencepost_token"

#: Pages load nothing from elsewhere, and cannot be framed.
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; "
    "connect-src 'self'; img-src 'self' data:; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
}

Endpoint = Callable[[Request], Awaitable[Response]]


class Pages:
    """The request handlers."""

    def __init__(self, store: Path, findings_folder: Path, token: str | None, decided: Mapping[str, Accepted]) -> None:
        self._decided = decided
        self._runs = Runs(store)
        self._store = store
        self._findings = findings_folder
        self._token = token
        self._environment = report.templates().overlay(bytecode_cache=None, finalize=None)
        self._environment.filters["when"] = _when
        self._environment.filters["check"] = vocabulary.check

    def routes(self) -> list[Route]:
        pages = {
            "/": self.findings,
            "/findings/{name}": self.finding,
            "/findings/{name}/picture.svg": self.picture,
            "/findings/{name}/report.html": self.file_of_finding,
            "/findings/{name}/nodes/{node}/{file}": self.file_of_finding,
            "/findings/{name}/clients/{file}": self.file_of_finding,
            "/releases": self.releases,
            "/runs": self.runs,
            "/runs/{scenario}/{time}/{file}": self.file,
            "/runs/{scenario}/{time}/cases/{case}/{file}": self.file,
            "/runs/{scenario}/{time}/nodes/{node}/{file}": self.file,
            "/runs/{scenario}/{time}/cases/{case}/nodes/{node}/{file}": self.file,
            "/runs/{scenario}/{time}/clients/{file}": self.file,
            "/runs/{scenario}/{time}/cases/{case}/clients/{file}": self.file,
            "/live": self.live,
        }
        # Reports ask for an icon, as pages without one do.
        icon = Route("/favicon.ico", lambda _: Response(status_code=204))
        return [icon, *(Route(path, self._guarded(page)) for path, page in pages.items())]

    def _guarded(self, page: Endpoint) -> Endpoint:
        """Require the token, if there is one: in the URL at first, then in a cookie."""

        async def answer(request: Request) -> Response:
            if self._token is not None:
                given = request.query_params.get("token")
                if given is not None and hmac.compare_digest(given.encode(), self._token.encode()):
                    response: Response = RedirectResponse(request.url.path, 303)
                    response.set_cookie(_TOKEN, given, httponly=True, samesite="strict")
                    return response
                if not hmac.compare_digest(request.cookies.get(_TOKEN, "").encode(), self._token.encode()):
                    return PlainTextResponse("Open the address that `fencepost serve` printed, token included.", 403)
            return await page(request)

        return answer

    async def findings(self, request: Request) -> Response:
        known = findings.load(self._findings)
        states = self._states(known)
        wanted = _wanted(request, ("claim", "scenario"))
        choices = {
            "claim": sorted({one.shown.claim for one in known}),
            "scenario": sorted({name for one in known for name in one.scenarios}),
        }
        found = [
            one
            for one in known
            if wanted["claim"] in ("", one.shown.claim) and wanted["scenario"] in ("", *one.scenarios)
        ]
        return self._page(
            "findings.html",
            "findings",
            groups={state: [one for one in found if states[one.id] is state] for state in State},
            nights=sorted({night.time for one in known for night in one.nights})[-SUITE_RUNS_MAX:],
            last=journal.last(self._store),
            runs=self._in_progress(),
            wanted=wanted,
            choices=choices,
        )

    async def finding(self, request: Request) -> Response:
        one = self._finding(request)
        bad = None if one.run is None else self._runs.named(one.run)
        good = next((run for run in self._runs.all() if _was_good(run, one) and self._has_report(run)), None)
        repro = quoted(str(self._findings / one.id / "repro.yaml"))
        known = findings.load(self._findings)
        state = self._states(known)[one.id]
        reason = accepted.matched(known, self._decided)[one.latest_ids[0]].reason if state is State.ACCEPTED else None
        return self._page(
            "finding.html",
            "findings",
            finding=one,
            state=state,
            reason=reason,
            repro=repro,
            bad=bad if bad is not None and self._has_report(bad) else None,
            good=good,
            has_report=RunFolder(self._findings / one.id).report.is_file(),
        )

    def _has_report(self, run: Run) -> bool:
        return RunFolder(self._store / run.folder).report.is_file()

    async def picture(self, request: Request) -> Response:
        return FileResponse(self._findings / self._finding(request).id / "picture.svg", media_type="image/svg+xml")

    async def releases(self, request: Request) -> Response:
        labelled = (run for run in reversed(self._runs.all()) if run.label)
        by_version = grouped(labelled, lambda run: str(run.label))
        rates = {version: comparison.rates(runs) for version, runs in by_version.items()}
        versions = list(rates)
        before, after = (name if name in rates else None for name in _wanted(request, ("a", "b")).values())
        if len(versions) > 1 and (before is None or after is None):
            after = versions[-1]
            # The newest earlier version that shares a scenario with it.
            before = next((one for one in versions[-2::-1] if rates[one].keys() & rates[after].keys()), versions[-2])
        rows: Sequence[comparison.Row] = ()
        columns: list[str] = []
        if before is not None and after is not None:
            rows = comparison.compare(by_version[before], by_version[after])
            related = [one for one in versions if rates[one].keys() & (rates[before].keys() | rates[after].keys())]
            columns = [one for one in versions if one in (before, after, *related[-VERSIONS_MAX:])]
        return self._page(
            "releases.html",
            "releases",
            versions=versions,
            before=before,
            after=after,
            rows=rows,
            columns=columns,
            rates=rates,
            trends=recoveries({version: by_version[version] for version in columns}),
        )

    async def runs(self, request: Request) -> Response:
        runs = self._runs.all()
        wanted = _wanted(request, ("scenario", "verdict", "place", "version"))
        choices = {name: sorted({value for run in runs if (value := _values(run, name)[0])}) for name in wanted}
        found = [run for run in runs if all(not want or want in _values(run, name) for name, want in wanted.items())]
        return self._page("runs.html", "runs", runs=found[:RUNS_MAX], count=len(found), wanted=wanted, choices=choices)

    async def file(self, request: Request) -> Response:
        run = self._runs.named(f"{request.path_params['scenario']}/{request.path_params['time']}")
        if run is None:
            raise HTTPException(404)
        folder = RunFolder(self._store / run.folder)
        if (case := request.path_params.get("case")) is not None:
            cases = {one.folder.path.name: one.folder for one in StoredRun(folder).cases}
            if case not in cases:
                raise HTTPException(404)
            folder = cases[case]
        return _file(folder, request)

    async def file_of_finding(self, request: Request) -> Response:
        return _file(RunFolder(self._findings / self._finding(request).id), request)

    async def live(self, request: Request) -> Response:
        return self._page("live.html", "live", runs=self._in_progress())

    def _in_progress(self) -> list[Progress]:
        return [progress(run, RunFolder(self._store / run.folder)) for run in self._runs.in_progress()]

    def _states(self, known: Sequence[TrackedBug]) -> dict[str, State]:
        tolerated = accepted.of(known, self._decided, datetime.now(UTC).date())
        return {one.id: State.ACCEPTED if one.id in tolerated else one.state for one in known}

    def _finding(self, request: Request) -> TrackedBug:
        name = request.path_params["name"]
        found = next((one for one in findings.load(self._findings) if one.id == name), None)
        if found is None:
            raise HTTPException(404)
        return found

    def _page(self, template: str, here: str, **values: object) -> HTMLResponse:
        runs: Sequence[Run] = self._runs.all()
        text = self._environment.get_template(f"pages/{template}").render(
            here=here, count_all=len(runs), going=len(self._runs.in_progress()), store=str(self._store), **values
        )
        return HTMLResponse(text)


def _file(folder: RunFolder, request: Request) -> Response:
    """Return the requested one of a directory's `FILES` and logs."""
    offered = (*(folder.path / name for name in FILES), *node_logs.files(folder, clients=True).values())
    parts = request.path_params
    within = "clients" if request.url.path.split("/")[-2] == "clients" else ""
    path = folder.path / (f"nodes/{parts['node']}" if "node" in parts else within) / parts.get("file", "report.html")
    if path not in offered or not path.is_file() or path.is_symlink():
        raise HTTPException(404)
    if path == folder.report:  # it has its own content security policy
        return FileResponse(path, media_type="text/html")
    return FileResponse(path, media_type="text/plain; charset=utf-8")


def _wanted(request: Request, names: Sequence[str]) -> dict[str, str]:
    """Return the request's query parameters with these names, with "" for any that are absent."""
    return {name: request.query_params.get(name, "") for name in names}


def _values(run: Run, name: str) -> tuple[str | None, ...]:
    """Return the values of the filter `name` that select this run. The first one is offered in the filter's menu."""
    return (run.label, run.version, run.server) if name == "version" else (getattr(run, name),)


def _was_good(run: Run, one: TrackedBug) -> bool:
    """Return whether `run` is a valid run of one of the finding's scenarios, from before the finding was first seen."""
    return run.verdict == "valid" and run.scenario in one.scenarios and run.time < one.first.time.replace(":", "-")


def _when(time: str) -> str:
    """Format the timestamp of a run directory or a suite run as date, hour and minute."""
    return f"{time[:10]} {time[11:16].replace('-', ':')}".strip()


class _Headers:
    """Middleware that adds the security headers to each response."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def answer(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(_HEADERS)
            await send(message)

        await self._app(scope, receive, answer)


def create_app(
    store: Path,
    findings_folder: Path,
    hosts: Sequence[str],
    token: str | None = None,
    decided: Mapping[str, Accepted] | None = None,
) -> Starlette:
    """Return the web application. `hosts` are the accepted values of the Host header."""
    middleware = [Middleware(TrustedHostMiddleware, allowed_hosts=list(hosts)), Middleware(_Headers)]
    return Starlette(routes=Pages(store, findings_folder, token, decided or {}).routes(), middleware=middleware)
