"""Agents import `cluster.systems`, in containers and on hosts that have only the libraries that nodes need."""

import subprocess
import sys

import pytest

from cluster.image import content


@pytest.mark.parametrize("agent", ["cluster.places.agents.agent", "cluster.places.ssh.agent"])
def test_an_agent_imports_only_what_the_image_has(agent, tmp_path):
    content.read().write(tmp_path, content.Target.here())
    path = f"{tmp_path / 'sources'}:{tmp_path / 'libraries'}"
    subprocess.run([sys.executable, "-SPc", f"import {agent}"], env={"PYTHONPATH": path}, check=True)
