"""Helps users connect a client library: starter files, `fencepost try` and the pytest fixture's scenario."""
