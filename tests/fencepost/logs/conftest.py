import json
import shlex
from pathlib import Path

import pytest

from tests.fencepost.typed import fencepost


@pytest.fixture
def check(tmp_path):
    """Return a function that writes files, runs `fencepost check` beside them, and returns its exit code and output."""

    def run(arguments, files=None, case=None):
        for name, content in (files or {}).items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            text = content if isinstance(content, str | bytes) else json.dumps(content)
            (tmp_path / name).write_bytes(text.encode() if isinstance(text, str) else text)
        folder = tmp_path if case is None else Path(__file__).with_name("cases") / case
        done = fencepost("check", *shlex.split(arguments), cwd=folder)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    return run
