"""Histories of single calls to named nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker import Event, Options, Promises, check
from checker.verdict import ClaimResult

S = 1_000_000_000
FAIR = Promises(tokens="per-key", fair=True)


class Script:
    """Times in seconds. Each call has a process of its own."""

    def __init__(self) -> None:
        self._events: list[tuple[float, Any, str, str, str | None, Any, str | None, str | None]] = []
        self._calls = 0

    def call(
        self, node: str, f: str, start: float, end: float, type: str, error: str | None = None,
        *, token: int | None = None, wait_s: float = 0, **more: int,
    ) -> None:  # fmt: skip
        self._calls += 1
        asked = {"lease_ms": 60_000, "wait_ms": int(wait_s * 1000), **more} if f == "acquire" else None
        told = {"token": token} if type == "ok" else None
        self._events.append((start, self._calls, "invoke", f, "k", asked, None, node))
        self._events.append((end, self._calls, type, f, "k", told, error, node))

    def fault(
        self, kind: str, start: float, end: float, targets: Sequence[str], cuts: Sequence[Sequence[str]] = (),
        *, outcome: str = "injected", **detail: Any,
    ) -> None:  # fmt: skip
        detail["cuts"] = [list(cut) for cut in cuts]
        value = {"fault": f"f{start}", "targets": list(targets), "detail": detail}
        for time, action in ((start, "inject"), (start, outcome), (end, "healed")):
            said = {**value, "action": action, "evidence": "seen"}
            self._events.append((time, "nemesis", "info", kind, None, said, None, None))

    def leader(self, time: float, node: str, term: int) -> None:
        self._events.append((time, "nemesis", "info", "leader", None, {"node": node, "term": term}, None, None))

    def check(self, claim: str, **options: Any) -> ClaimResult:
        ordered = sorted(self._events, key=lambda event: event[0])
        events = [
            Event(index, round(time * S), process, type, f, key, value, error, node)  # type: ignore[arg-type]
            for index, (time, process, type, f, key, value, error, node) in enumerate(ordered)
        ]
        return check(events, [claim], Options(**{"promises": FAIR, **options})).claims[claim]


def silent(nodes: Sequence[str], start: int = 1, end: int = 14, error: str = "timeout") -> Script:
    """Everybody was served at the start and at the end, and these nodes are asked in vain each second between."""
    script = Script()
    for node in ("n1", "n2", "n3"):
        script.call(node, "inspect", 0, 0.5, "ok")
        script.call(node, "inspect", 20, 20.5, "ok")
    for at in range(start, end):
        for node in nodes:
            script.call(node, "acquire", at, at + 0.9, "info", error)
    return script
