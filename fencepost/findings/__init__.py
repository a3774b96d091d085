"""Findings: violations grouped by cause and tracked across suite runs."""

import checker.moved_modules  # noqa: F401
