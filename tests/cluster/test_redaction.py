from __future__ import annotations

import html
import json
from unittest import mock

from hypothesis import example, given
from hypothesis import strategies as st

from cluster import redaction, secret_forms


@given(st.sampled_from(["abab", "a\nb", "a/é"]), st.lists(st.text("ab/é\n", max_size=5)), st.integers(1, 9))
@example("abab", ["", "", ""], 1)
def test_a_stream_is_masked_wherever_its_chunks_end(secret: str, between: list[str], size: int) -> None:
    data = secret.join(between).encode()
    with mock.patch.object(redaction, "_spellings", ()):
        redaction.register(secret)
        redactor = redaction.StreamRedactor()
        chunks = [redactor.feed(data[start : start + size]) for start in range(0, len(data), size)]
        assert b"".join(chunks) + redactor.finish() == redaction.redact_bytes(data)


def test_a_password_in_an_xml_file_is_masked_however_a_log_escapes_it() -> None:
    secret = 'a/b "c" <d>&1'
    logged = [json.dumps(json.dumps(secret)), json.dumps(secret).replace("/", "\\/"), html.escape(secret)]
    with mock.patch.object(redaction, "_spellings", ()):
        for found in secret_forms.in_settings(f"<c><port>80</port><password>{html.escape(secret)}</password></c>"):
            redaction.register(found)
        assert [redaction.redact(one).strip('"\\') for one in (*logged, "80")] == ["***", "***", "***", "80"]
