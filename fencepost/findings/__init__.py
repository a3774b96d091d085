"""Findings: violations grouped by cause and tracked across suite runs."""
