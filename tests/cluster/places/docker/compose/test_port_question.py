"""A supposed node without a port, beside nodes that have one, may be a job."""

import pytest

from cluster.places.docker.compose import images, project


@pytest.mark.parametrize(("exposed", "may_be_job"), [([], True), (["7000", "7001"], False)])
def test_the_question_offers_to_leave_out_a_service_without_ports(exposed, may_be_job, monkeypatch):
    monkeypatch.setattr(images, "exposed_ports", lambda *_, **__: ())
    services = {"lock0": {"image": "mine", "expose": exposed}, "lock1": {"image": "mine", "expose": ["8080"]}}
    with pytest.raises(project.DeploymentError) as error:
        project.client_ports({"services": services}, list(services), None, None)
    assert ("services: [lock1]" in str(error.value)) is may_be_job
