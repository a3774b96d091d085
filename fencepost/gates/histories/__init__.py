"""Checks recorded histories, recordings and logs for `fencepost check`."""
