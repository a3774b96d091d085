"""An accepted bug stays accepted when Fencepost sees more of its lock's requests."""

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.results.bugs import failure


@pytest.mark.parametrize(
    ("system", "then", "now", "accepted"),
    [
        ("kubernetes", "data", "GET /api/v1 and PUT /api/v1", True),
        ("files", "stat KEY and write KEY", "fstat KEY and stat KEY and write KEY", True),
        ("files", "stat KEY", "fstat KEY", False),
        ("redis", "data", "SET", False),
    ],
)
def test_a_bug_keeps_the_id_of_its_earlier_labels(system, then, now, accepted, tmp_path, monkeypatch):
    monkeypatch.setattr(failure, "lock_of", lambda _: (system, "mine"))
    old, new = (
        failure.identify(RunFolder(tmp_path), "told", failure.Trigger("request lost", "acquire", label, ""), ())
        for label in (then, now)
    )
    assert (old.signature in new.former) == accepted
