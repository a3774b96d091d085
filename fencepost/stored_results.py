"""Decodes the content of `results.json`, of any version."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checker.verdict import Finding, Results

_NOTHING: dict[str, Any] = {"claims": {}, "operations": {}, "coverage": {}, "seconds": 0.0}
_UNDECIDED: dict[str, Any] = {"verdict": "unknown"}

#: Results as they are, or in the form that they have in `results.json`.
AnyResults = Results | Mapping[str, Any] | None


def results_of(document: AnyResults) -> Results:
    """Return the results in a document. Raises msgspec.ValidationError.

    Missing sections are empty, and missing verdicts are `unknown`.
    """
    if isinstance(document, Results):
        return document
    present = {**_NOTHING, **{name: value for name, value in (document or {}).items() if value is not None}}
    claims = msgspec.convert(present["claims"], dict[str, dict[str, Any]])
    return msgspec.convert({**present, "claims": {name: _claim(name, one) for name, one in claims.items()}}, Results)


def finding_of(document: Finding | Mapping[str, Any], claim: str = "") -> Finding:
    """Return a finding of `claim`, given in the form that it has in `results.json`. Raises msgspec.ValidationError."""
    if isinstance(document, Finding):
        return document
    return msgspec.convert({**_UNDECIDED, "claim": claim, "message": "", **document}, Finding)


def _claim(name: str, document: Mapping[str, Any]) -> dict[str, Any]:
    findings = msgspec.convert(document.get("findings") or [], list[dict[str, Any]])
    return {**_UNDECIDED, **document, "findings": [finding_of(finding, name) for finding in findings]}
