"""Errors shared by places, systems and images."""


class PlaceError(Exception):
    """The harness could not run or control a node, for example for lack of a port, a program or a privilege."""


class DeploymentError(PlaceError):
    """The user's description of their containers is incomplete. The message says what to add."""


class HostLostError(PlaceError):
    """A node's host has been given up for the rest of the run, so a retry would fail too."""
