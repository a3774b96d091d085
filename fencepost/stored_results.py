"""Decodes the content of `results.json`, of any version."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checker.verdict import Results

_NOTHING: dict[str, Any] = {"claims": {}, "operations": {}, "coverage": {}, "seconds": 0.0}


def results_of(document: Mapping[str, Any]) -> Results:
    """Return the results in a document, in which missing sections are empty. Raises msgspec.ValidationError."""
    return msgspec.convert({**_NOTHING, **document}, Results)
