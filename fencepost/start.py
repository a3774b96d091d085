"""The former name of `fencepost.startup`. The `lockd` script of an older editable install still imports it."""

from fencepost.startup import lockd

__all__ = ["lockd"]
