"""Makes a client adopt its orphaned descendants, so that daemons stay in its process tree and faults reach them.

Run as `python subreaper.py COMMAND...` it becomes that command, which keeps the setting.
"""

import contextlib
import os
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36


def adopt_orphans() -> None:
    with contextlib.suppress(ImportError, AttributeError):  # a Python without ctypes, or not Linux
        import ctypes

        ctypes.pythonapi.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


if __name__ == "__main__":
    adopt_orphans()
    if os.environ.get("FENCEPOST_NETWORK"):  # -I keeps this directory off the import path
        import runpy

        runpy.run_path(os.path.join(os.path.dirname(__file__), "private_network.py"))["enter"]()
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the command would inherit that
    os.execvp(sys.argv[1], sys.argv[1:])
