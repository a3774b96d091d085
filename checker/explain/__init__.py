"""Explanations of violations, as text, cycles and drawings."""
