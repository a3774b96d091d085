"""Reads a sentence as a series of clauses, each of which must be known and true.

A table maps the pattern of a clause to a function of the run and the pattern's groups. A clause that names calls or
faults returns those that fit. They become `run.subject`, which the next clauses narrow down, so all that a sentence
says about "client 0's acquire" must be true of one call.
"""

import re

from tests.fencepost.diagnosis.fact_check.run import label, value

_JOINT = re.compile(r"[,;:.]? ?(?:(?:and then|and|but|although|so) )?")
_OF_OTHER_RUNS = ("in another run, ", "in a traced rerun, ")


def that(is_true):
    """Return a clause that keeps the subjects of which `is_true(run, subject, *groups)`."""
    return lambda run, *groups: [one for one in run.subject if is_true(run, one, *groups)]


def _any_of(words):
    return "|".join(map(re.escape, sorted(words, key=len, reverse=True))) or "(?!)"


class Reader:
    def __init__(self, run, clauses):
        self._run = run
        node = rf"(?:{_any_of(run.names)})\b"
        marked = rf"{node}(?: \(the leader\)|, the leader,?)?"
        self._parts = {
            "client": r"client (\d+)",
            "call": r"(acquire|release|renewal|renew|inspect|grant|check of its lock|`held` check)",
            "lock": r"(?:the lock|lock \S+|[\w-]*k\d+|k\b)",
            "time": r"([\d.]+ m?s)",
            "node": f"({node})",
            "server": f"(?:({node})|the cluster)",
            "nodes": f"({marked}(?:(?:, | and ){marked})*)",
            "request": f"({_any_of({label(one) for one in run.sent()})})",
        }
        self._clauses = clauses

    def read(self, text):
        if text.startswith(_OF_OTHER_RUNS):
            return
        run = self._run
        run.subject, rest = run.cited, without_roles(text, run)
        while rest:
            matches = ((self._match(pattern, rest), is_true) for pattern, is_true in self._clauses.items())
            found, is_true = max(matches, key=lambda pair: pair[0].end() if pair[0] else 0)
            assert found, f"unknown statement {rest!r} in {text!r}"
            fitting = is_true(run, *found.groups())
            assert fitting, f"false statement {found[0]!r} in {text!r}"
            if isinstance(fitting, list):
                run.subject = fitting
            rest = rest[_JOINT.match(rest, found.end()).end() :]

    def _match(self, pattern, text):
        return re.match(f"(?i:{pattern.format(**self._parts)})(?!\\w)", text)


def without_roles(text, run):
    """Return a text with "n1" in place of "old (n1)", if the node had that role."""
    for bound in map(value, run.of("role")):
        text = text.replace(f"{bound['role']} ({bound['node']})", bound["node"])
    return text
