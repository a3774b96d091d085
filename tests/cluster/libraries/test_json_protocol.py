"""The harness and a Python client use different JSON libraries, which must agree."""

import json
import math

import pytest

from cluster.libraries.message_formats import JsonProtocol


@pytest.mark.parametrize("value", ["k1", "caf\udce9", "é\n\U0001f512", math.inf, 1.0, None, 2**70 + 1])
def test_a_client_reads_the_call_that_was_sent(value):
    (line,) = JsonProtocol().encode({"value": value}).splitlines()
    assert repr(json.loads(line)) == repr({"value": value})


@pytest.mark.parametrize("token", [-1, 2**63, 2**130 + 1])
def test_a_token_keeps_every_digit(token):
    answer = {"id": 1, "ok": {"token": token}}
    assert list(JsonProtocol().decode(json.dumps(answer).encode() + b"\n", print)) == [answer]
