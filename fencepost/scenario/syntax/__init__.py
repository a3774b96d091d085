"""Reads YAML text and values, keeping the line numbers that error messages need."""
