"""Builds the cases of `fencepost test`. Each is an ordinary scenario."""
