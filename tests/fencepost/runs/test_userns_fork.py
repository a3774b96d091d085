"""An ordinary user's runs have a process of their own, with rights that the one who asks for them doesn't get."""

from __future__ import annotations

import subprocess

import pytest

from tests import ordinary_user

PROGRAM = """
import os, signal, threading
from cluster.places.base import PlaceError
from cluster.places.networks import privileges
from fencepost.basics.exits import UserError
from fencepost.runs import userns_fork

def fail():
    raise UserError("no room")

def wait():
    os.kill(os.getppid(), signal.SIGINT)  # as a terminal or a CI server would
    threading.Event().wait()

threading.Thread(target=threading.Event().wait, daemon=True).start()  # with which nobody can take the rights himself
print("rights", privileges.held(), userns_fork.run(privileges.held), privileges.held())
for work in (fail, wait, lambda: os._exit(7)):
    try:
        userns_fork.run(work)
    except BaseException as problem:
        print(type(problem).__name__, problem)
"""


@pytest.mark.live
def test_a_run_has_rights_and_its_end_is_told_to_who_asked_for_it() -> None:
    command = [*ordinary_user.python(), "-c", PROGRAM]
    done = subprocess.run(command, capture_output=True, text=True, cwd="/", check=False)
    assert done.stdout.splitlines() == [
        "rights False True False",
        "UserError no room",
        "KeyboardInterrupt ",
        "PlaceError the run's process exited before the run finished",
    ], done.stderr
