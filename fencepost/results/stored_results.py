"""Reads and writes `results.json`. It reads that of any release."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checker import details
from checker.verdict import Finding, Results
from fencepost.basics.atomic_files import document, write_json
from fencepost.basics.run_folder import RunFolder

_NOTHING: dict[str, Any] = {"claims": {}, "operations": {}, "coverage": {}, "seconds": 0.0}
_UNDECIDED: dict[str, Any] = {"verdict": "unknown"}
# A finding can be explained from little more than the indexes of its operations and the kinds of its faults.
_OPERATION: dict[str, Any] = {
    **dict.fromkeys(("end", "node", "key", "token", "error", "completed_s")),
    "process": 0,
    "f": "",
    "type": "info",
    "invoked_s": 0.0,
    "role": "",
}
_FAULT: dict[str, Any] = {
    **dict.fromkeys(("end_s", "end", "evidence")),
    "id": "",
    "targets": (),
    "start_s": 0.0,
    "start": 0,
    "took_effect": False,
}


def read_content(folder: RunFolder) -> dict[str, Any]:
    """Return the file as it was stored; it is empty if it is missing or damaged."""
    return document(folder.results)


def read_results(folder: RunFolder) -> Results:
    """Return the results in a directory of any release; they are empty if it has none. Raises ValidationError."""
    return results_of(read_content(folder))


def read_ending(folder: RunFolder) -> dict[str, Any]:
    """Return the `run` section, which says how the run ended; it is empty if the run did not finish."""
    return ending if isinstance(ending := read_content(folder).get("run"), dict) else {}


def write_results(folder: RunFolder, content: Mapping[str, Any]) -> None:
    write_json(folder.results, content)


def results_of(document: Mapping[str, Any] | None) -> Results:
    """Return the results in a document. Raises msgspec.ValidationError.

    Missing sections are empty, and missing verdicts are `unknown`.
    """
    present = {**_NOTHING, **{name: value for name, value in (document or {}).items() if value is not None}}
    claims = msgspec.convert(present["claims"], dict[str, dict[str, Any]])
    return msgspec.convert({**present, "claims": {name: _claim(name, one) for name, one in claims.items()}}, Results)


def finding_of(document: Mapping[str, Any], claim: str = "") -> Finding:
    """Return a finding of `claim`, given in the form that it has in `results.json`. Raises msgspec.ValidationError."""
    data = document.get("data") or {}
    if data == {"kind": "failure"}:  # 0.3.0 and earlier had its term or time only in the message
        data = details.of_failure(str(document.get("message")))
    parts = {
        "operations": [{**_OPERATION, **one} for one in _objects(document, "operations")],
        "faults": [{**_FAULT, **one} for one in _objects(document, "faults")],
        "data": data,
    }
    return msgspec.convert({**_UNDECIDED, "claim": claim, "message": "", **document, **parts}, Finding)


def _claim(name: str, document: Mapping[str, Any]) -> dict[str, Any]:
    return {**_UNDECIDED, **document, "findings": [finding_of(one, name) for one in _objects(document, "findings")]}


def _objects(document: Mapping[str, Any], name: str) -> list[dict[str, Any]]:
    return msgspec.convert(document.get(name) or [], list[dict[str, Any]])
