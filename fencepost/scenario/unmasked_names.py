"""Keeps a scenario's names and paths from being masked; see `cluster.public_names`."""

from __future__ import annotations

import os

from cluster import public_names
from fencepost.scenario.model import Scenario


def register(scenario: Scenario) -> None:
    """Register what identifies the scenario's lock, and what its replay looks up by name. Keys are values."""
    auth, tls, deployment = scenario.auth, scenario.tls, scenario.deployment
    public_names.add(scenario.name, scenario.system, scenario.library, scenario.place, scenario.subject, scenario.hosts)
    public_names.add(scenario.version, scenario.server_version, scenario.path and os.path.abspath(scenario.path))
    public_names.add(auth.user, auth.password, auth.password_file)  # the password is a variable's name here
    public_names.add(*(step.id for step in scenario.workload.steps or ()), *(fault.id for fault in scenario.nemesis))
    public_names.add(*scenario.roles)
    if tls is not None:
        public_names.add(tls.ca, tls.cert, tls.key, tls.name)
    if deployment is not None:
        public_names.add(*deployment.files, *deployment.services, *deployment.data)
        public_names.add(deployment.image, deployment.previous, deployment.substitute)
        public_names.add(*dict(deployment.commands), *dict(deployment.variables), *dict(deployment.environment))
