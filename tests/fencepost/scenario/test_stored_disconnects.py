import pytest

from fencepost.scenario import dump, load

BY_HAND = """\
time_limit: 9s
workload: {kind: mutex, clients: 2, keys: 1, rate: 5/s, lease: 2s, hold: 100ms}
nemesis:
  - {fault: client-disconnect, mode: reset, target: one, at: 1s, for: 1s}
  - {fault: kill, target: one, at: 3s, for: 1s}
"""


@pytest.fixture
def read(tmp_path):
    def read(text, name="s.yaml"):
        (tmp_path / name).write_text(text)
        return load(tmp_path / name)

    return read


def test_only_what_an_earlier_release_stored_still_accepts_connections(read):
    stored = dump(read(BY_HAND))
    earlier = stored.replace("connect: fails, ", ""), BY_HAND + "reproduces: {seen: 3 of 3}\n"
    scenarios = [read(text) for text in (BY_HAND, stored, *earlier)]
    assert [one.nemesis[0].given()["connect"] for one in scenarios] == ["fails", "fails", "accepted", "accepted"]
    assert [read(dump(one)) for one in scenarios] == scenarios
    assert read(BY_HAND, "repro.yaml").nemesis == scenarios[-1].nemesis
