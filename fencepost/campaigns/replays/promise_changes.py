"""Finds the promise that a lock has given up since it failed. Its replay then passes an easier test."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from checker.claims import fairness, leases, release_answers
from checker.severity import is_safety
from fencepost.basics.run_folder import RunFolder

#: The values of a promise, from the weakest to the strongest. A promise that is not declared has the last.
_STRENGTH: dict[str, tuple[object, ...]] = {
    "tokens": ("none", "per-key", "all-keys"),
    "fair": (False, True),
    "clock": ("wall", "monotonic"),
    "fsync": ("deferred", "always"),
    "quorum": ("shrinks", "fixed"),
    "on_loss": ("exits", "continues"),
}
#: The promises that say what the lock is, with the value of each that is not declared. Any change is another test.
_KIND = {
    "lease": "ends",
    "permits": 1,
    "shared": False,
    "session_timeout_s": None,
    "session": "per-lock",
    "on_disconnect": "ends",
    "connects_to": None,
}
#: The promises that exempt nothing in a run without faults.
_OF_FAULTS = ("survives", "clock", "fsync", "quorum", "session", "on_disconnect", "connects_to", "answers")


def recorded(run: RunFolder) -> dict[str, Any]:
    """Return the promises by which a run was judged; empty if its directory does not have them."""
    promises = (run.section("library") or run.section("system")).get("promises")
    return promises if isinstance(promises, dict) else {}


def given_up(then: Mapping[str, Any], now: Mapping[str, Any], checks: tuple[str, ...], *, has_faults: bool) -> str:
    """Return which promise that bears on a violation of `checks` has become weaker or different; empty if none has."""
    if not (then and now):
        return ""
    ignored = set() if has_faults else set(_OF_FAULTS)
    if checks and fairness.CLAIM not in checks:
        ignored.add("fair")
    if checks and release_answers.CLAIM not in checks:
        ignored.add("answers")
    if checks and leases.CLAIM not in checks and all(map(is_safety, checks)):  # a late expiry is never unsafe
        ignored.add("expiry_factor")
    name = next((name for name in _changed(then, now) if name not in ignored), None)
    if name is None:
        return ""
    return f"the lock's promise {name} has changed from {_words(then.get(name))} to {_words(now.get(name))}"


def _changed(then: Mapping[str, Any], now: Mapping[str, Any]) -> Iterator[str]:
    yield from (name for name, usual in _KIND.items() if then.get(name, usual) != now.get(name, usual))
    if not set(then.get("survives", ())) <= set(now.get("survives", ())):
        yield "survives"
    if now.get("expiry_factor", 1) > then.get("expiry_factor", 1):
        yield "expiry_factor"
    if then.get("answers") == "definite" and now.get("answers") != "definite":
        yield "answers"
    for name, values in _STRENGTH.items():
        if now.get(name) not in values:
            continue
        stronger = values[values.index(now[name]) + 1 :]
        if then.get(name, values[-1]) in stronger:
            yield name


def _words(value: object) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(str, value))}]"
    return "undeclared" if value is None else str(value).lower()
