"""The result of `fencepost test`, and the forms in which it is shown."""
