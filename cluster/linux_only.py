"""Tells users of other operating systems how to run what needs Linux."""

import sys

ADVICE = "on macOS or Windows, run it in Fencepost's container: see `fencepost docs install`"


def refusal(what: str) -> str | None:
    """Return why `what` cannot run on this operating system; None on Linux."""
    return None if sys.platform == "linux" else f"{what} needs Linux; {ADVICE}"
