"""A history with a violation, for the pages that tell it."""

from __future__ import annotations

from tests.fencepost.synthetic import Script

TWO_HOLDERS = "Two holders: client 8 acquired k1 while client 3 held it, with 0.836 s of its lease left"


def two_holders(key: str = "k1") -> Script:
    """n1 is cut off with its lease running, and n2 gives the lock to somebody else 0.836 s too early."""
    script = Script()
    script.nemesis(100, "leader", node="n1", term=2)
    script.at(8_962, 3, "invoke", "acquire", {"lease_ms": 1000}, key=key, node="n1")
    script.at(8_974, 3, "ok", "acquire", {"token": 41}, key=key, node="n1")
    fault = {"fault": "f1", "targets": ["n1"], "detail": {"shape": "isolated-leader"}}
    script.nemesis(9_001, "partition", action="inject", **fault)
    script.nemesis(9_050, "partition", action="injected", evidence="no probe passed", **fault)
    script.nemesis(9_090, "leader", node="n2", term=3)
    script.at(9_110, 8, "invoke", "acquire", {"lease_ms": 1000}, key=key, node="n2")
    script.at(9_126, 8, "ok", "acquire", {"token": 42}, key=key, node="n2")
    script.nemesis(12_000, "partition", action="healed", evidence="probes pass again", **fault)
    return script
