from __future__ import annotations

from unittest import mock

from hypothesis import example, given
from hypothesis import strategies as st

from cluster import redaction


@given(st.sampled_from(["abab", "a\nb", "a/é"]), st.lists(st.text("ab/é\n", max_size=5)), st.integers(1, 9))
@example("abab", ["", "", ""], 1)
def test_a_stream_is_masked_wherever_its_chunks_end(secret: str, between: list[str], size: int) -> None:
    data = secret.join(between).encode()
    with mock.patch.object(redaction, "_spellings", ()):
        redaction.register(secret)
        redactor = redaction.StreamRedactor()
        chunks = [redactor.feed(data[start : start + size]) for start in range(0, len(data), size)]
        assert b"".join(chunks) + redactor.finish() == redaction.redact_bytes(data)
