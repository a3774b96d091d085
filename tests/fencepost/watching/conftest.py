import pytest

from fencepost.watching import recorder


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Turn recording on, and return its directory."""
    monkeypatch.setenv(recorder.VARIABLE, str(tmp_path / "record"))
    monkeypatch.setattr(recorder, "recorder", recorder.Recorder())
    return tmp_path / "record"
