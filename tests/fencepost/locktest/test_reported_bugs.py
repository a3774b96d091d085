"""Today's rules, on recorded tests of locks with publicly reported bugs. `test_subtle_bugs` runs them live."""

import pytest

from tests.fencepost.locktest.replay import replayed


@pytest.mark.parametrize(
    ("name", "case", "claim", "mistake"),
    [
        ("GivesUpAGrant", "combined.acquire-SET.hold-request.deadline", "available", None),
        ("EntersAfterTenSeconds", "wait-11s", "mutual-exclusion", None),
        ("CrossesReplies", "combined.acquire-SET.hold-reply.thread-other-key", "mutual-exclusion", None),
        ("dogpile-handover", "handover", "errors", None),
        ("pglocks", "exception", "errors", None),
        ("cashews", "acquire", "available", "failing open"),
        ("rq-scheduler", "late-renew", "mutual-exclusion", "renewal without an owner check"),
        ("null-is-a-grant", "acquire.SELECT-get_lock.error-reply", "mutual-exclusion", "failing open"),
    ],
)
def test_the_bug_has_its_own_entry(name, case, claim, mistake, tmp_path):
    result = replayed(name, tmp_path)
    entries = [(one.claim, one.mistake and one.mistake.name) for one in result.failures if case in one.cases]
    assert (result.exit_code, entries[:1]) == (1, [(claim, mistake)])
