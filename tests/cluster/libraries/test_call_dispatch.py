"""A restarted client process is asked about grants that only its predecessor had."""

import asyncio
from unittest import mock

import pytest

from cluster.libraries.runtime.call_dispatch import PROCESS_GONE, Client


@pytest.mark.parametrize("call", ["release", "renew", "held"])
def test_a_call_on_a_grant_of_an_earlier_process_fails(call):
    client = Client(mock.Mock(), print)
    client._instances[0] = mock.Mock()
    assert asyncio.run(getattr(client, call)({"lock": 7})) == {"fail": PROCESS_GONE}
