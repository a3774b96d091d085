"""Decides how often a container that is starting gets probed.

A probe takes several requests to the container engine, so frequent ones would slow down a long boot.
"""

#: The pause is this share of the wait so far, within these bounds.
SHARE, PAUSE_S_MIN, PAUSE_S_MAX = 0.1, 0.05, 1.0


def pause_s(waited_s: float) -> float:
    """Return the pause before the next probe of a container that has been awaited for `waited_s`."""
    return min(max(SHARE * waited_s, PAUSE_S_MIN), PAUSE_S_MAX)
