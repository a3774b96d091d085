"""Agents import `cluster.systems`, in containers and on hosts that have only the libraries that nodes need."""

import subprocess
import sys

import pytest

from cluster.image import content, ssh_wheel


@pytest.mark.parametrize(
    ("agent", "libraries"),
    [
        ("cluster.places.agents.network_agent", ()),
        ("cluster.places.ssh.agent", (ssh_wheel.AGENT_LIBRARIES, ssh_wheel.NOT_ON_HOSTS)),
    ],
)
def test_an_agent_imports_only_what_it_is_shipped_with(agent, libraries, tmp_path):
    content.read(*libraries).write(tmp_path, content.Target.here())
    path = f"{tmp_path / 'sources'}:{tmp_path / 'libraries'}"
    subprocess.run([sys.executable, "-SPc", f"import {agent}"], env={"PYTHONPATH": path}, check=True)
