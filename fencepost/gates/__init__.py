"""Decides and publishes what many runs show: a night, a release, or the histories that others recorded."""
