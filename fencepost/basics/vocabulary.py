"""The words that users read, in the terminal, HTML, Markdown and JUnit. JSON and YAML keep their released names."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from checker.claims import catalog
from checker.claims.claim import AuditColumn

#: By the stored name of a case's state, from worst to best as pytest counts them.
STATES = {
    "broken": "failed",
    "error": "error",
    "unknown": "undecided",
    "held": "passed",
    "not promised": "known limit",
    "not exercised": "skipped",
}
#: How `fencepost try` and the checker name the same states.
_SYNONYMS = {"wrong": "broken", "ok": "held", "not judged": "not exercised"}
#: By the type of the history event that ends a call.
OUTCOMES = {"ok": "succeeded", "fail": "refused", "info": "outcome unknown"}
_GROUPS_OF_CHECKS = {AuditColumn.ANSWERS.value: "consistency", AuditColumn.SERVES.value: "liveness"}

#: The requirement that a mistake violates, by its stored name. A run does not show which part of the code is missing.
FIXES = {
    "check then act": "a write must take effect only if the lock is still in the state that the call saw",
    "release without an owner check": "each grant must record its own owner, and a release must free only that grant",
    "renewal without an owner check": "a renewal must succeed, or change the lock, only while its own grant holds it",
    "a deleted lock file": "a client must not count as the holder of a file that has been deleted",
    "an empty lock file": "a lock file must not be taken for stale while its creator is still writing it",
    "a grant without a write": "an acquire must succeed only if its own write took the lock",
    "an unlock on another connection": "the unlock must use the connection that took the lock",
    "blind retry": "a request may be retried only if the call is still right when both attempts take effect",
    "failing open": "a call must report success only if the server has confirmed it",
    "an election that ends silently": "a leader must be told when its campaign ends, also after an exception",
    "no local deadline": "a holder must not trust its lock for more than a lease after its last confirmed request",
    "client clocks": "the end of a lease must not depend on a client's wall clock",
    "a token drawn outside the lock": "tokens must rise in the order of the grants, even if an acquire is overtaken",
    "a lease that starts before the wait": "a waiter must get its whole lease, counted from its grant",
    "a session without a heartbeat": "a live client must renew its session within the session's timeout",
    # Only the stored tests of earlier releases name these.
    "a refused acquire that writes": "change the lock and its expiry only if this acquire got it",
    "an unreplicated grant": "confirm an acquire only once a majority of the servers has stored it",
}
#: The manual's heading for each mistake whose stored name is only one of the mechanisms that fit its evidence.
HEADINGS = {
    "check then act": "acting on stale state",
    "release without an owner check": "release of a lost lock",
    "renewal without an owner check": "renewal of a lost lock",
    "a lease that starts before the wait": "a short lease after a wait",
    "blind retry": "a repeated request",
    "no local deadline": "trusting an expired lease",
    "a token drawn outside the lock": "tokens out of order",
}
CREATE_EXCLUSIVELY = "an acquire must fail if the holder's file exists, as a creation with O_EXCL does"


def state(name: str) -> str:
    """Return the word for a stored state, such as "passed" for "held"."""
    return STATES.get(_SYNONYMS.get(name, name), name)


def tally(states: Iterable[str], not_run: int = 0) -> str:
    """Return the count of cases by state: "6 failed, 156 passed, 2 known limits, 3 skipped"."""
    counts = Counter(states)
    parts = [
        f"{counts[name]} {word}" + "s" * (counts[name] > 1 and name in ("error", "not promised"))
        for name, word in STATES.items()
        if counts[name]
    ]
    return ", ".join([*parts, *[f"{not_run} not run"] * bool(not_run)]) or "no case ran"


def check(claim: str) -> str:
    """Return the name of a check, such as "loss detection" for `told`."""
    return catalog.CATALOG[claim].title if claim in catalog.CATALOG else claim


def checks(claims: Iterable[str]) -> str:
    return ", ".join(map(check, claims))


def check_with_key(claim: str) -> str:
    """Return the name of a check, and how YAML and options spell it if that differs."""
    return claim if check(claim) == claim.replace("-", " ") else f"{check(claim)} ({claim})"


def column(stored: str) -> str:
    """Return the heading for a column of chances or of an audit, given its name in JSON."""
    counted = (claim.title for claim in catalog.CATALOG.values() if claim.chances == stored)
    return next(counted, _GROUPS_OF_CHECKS.get(stored, stored))


def bug(claim: str) -> str:
    """Return the name of a bug that violates a claim, such as "two holders"."""
    return catalog.CATALOG[claim].bug if claim in catalog.CATALOG else f"{claim} failed"


def plain(text: str) -> str:
    """Return a stored message without what only Fencepost needs: scripts' digests, cases' keys and absolute times.

    Bug IDs are derived from the stored texts, so those cannot change.
    """
    text = re.sub(r"\b(EVAL|EVALSHA) [0-9a-f]{4}\b", r"\1", text)
    key = r"(?:\block )?(?<![\w/'-])c\d+-k(\d+)(?![\w'-]|\.\w)"
    text = re.sub(key, lambda found: "the lock" if found[1] == "1" else f"lock {found[1]}", text)
    text = with_adapter_names(text)
    # The server may still count a holder whose lease should have ended.
    text = re.sub(r"no client held (it(?=, but)|the lock)", "the lock should have been free", text)
    text = re.sub(r"^[Kk]ey 'c\d+-k\d+': (.)", lambda found: found[1].upper(), text)
    text = text.replace("its grant was still in force", "it should have")
    return re.sub(r"no acquire succeeded from (\d+\.\d+) s to (\d+\.\d+) s", _failed_acquires, text)


def with_adapter_names(text: str) -> str:
    """Return a stored message with the adapter's name for the call that a history records as "lost"."""
    return re.sub(r"\b[Ll]ost(?= (failed|hung) (although|from) )|(?<= in )lost$", "`held` check", text)


def _failed_acquires(found: re.Match[str]) -> str:
    seconds = round((float(found[2]) - float(found[1])) * 1000) // 100 / 10  # a lower bound, so rounded down
    # Less than a second is the length of a call, and says nothing about how long the lock was stuck.
    return "an acquire failed" if seconds < 1 else f"no acquire succeeded for at least {seconds:.1f} s"


def capitalized(text: str) -> str:
    return text[:1].upper() + text[1:]


@dataclass(frozen=True, slots=True)
class VerdictText:
    name: str
    symbol: str
    sentence: str


VERDICTS = {
    "valid": VerdictText("valid", "✓", "Every check passed."),
    "invalid": VerdictText("invalid", "✗", "A check failed."),
    "unknown": VerdictText("unknown", "?", "There is no verdict: evidence is missing, or a budget ran out."),
    "not promised": VerdictText("not promised", "–", "The lock does not promise this, so it was not checked."),
    "not judged": VerdictText(state("not judged"), "–", "The history has no operations that this check applies to."),
}

CLAIMS = {claim.name: claim.description for claim in catalog.CATALOG.values()}

#: What a violation means for the programs that trust the lock.
MEANINGS = {claim.name: claim.meaning for claim in catalog.CATALOG.values() if claim.meaning}
MEANING_WITHOUT_LEASE = catalog.MEANING_WITHOUT_LEASE
MEANING_OF_OUTAGE = ("The service should have answered these calls by then, but they kept failing.",)
MEANING_OF_LATE_RENEWAL = (
    "Once a lease has expired, another client may get the lock. A renewal by the former holder must then fail.",
    "Here it succeeded, so that client went on as if it had held the lock all along.",
)
