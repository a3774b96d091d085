"""The summary and the page of a `fencepost test`."""
