from __future__ import annotations

import html
import json
from unittest import mock
from xml.etree import ElementTree

import pytest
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


#: In each form, PW stands for the password.
FORMS = [
    "lost the lock in postgres://app:PW@db/x",
    "redis://:PW@[::1]:6379,redis://other:6379 mail@example.org",
    "app:PW@tcp(db:3306)/app",
    "jdbc:oracle:thin:app/PW@db:1521",
    "host=db password=PW sslmode=disable",
    "https://db/?user=app&password=PW&ssl=1",
    "Server=db;Pwd=PW;Encrypt=true",
    "PGPASSWORD=PW psql",
    "Redis(host='db', password='PW')",
    '{"db": {"password": "PW"}}',
    "{'STRIPE_KEY': 'PW'}",
    "apiKey: PW",
    "serve --password PW --port 1",
    "serve --db-password=PW",
    "['serve', '--password', 'PW']",
    "requirepass PW",
    "CREATE USER app PASSWORD 'PW'",
    "redis-cli -h db -a PW ping",
    "['redis-cli', '-a', 'PW']",
    "mysql -uroot -pPW app",
    "curl -u app:PW http://db",
]
PASSWORDS = ["Hunter2x", "p%40ss%2Fw0rd", "a@b/c:9!#", "a&b<9>$^*+?x", "pä55wört", "back\\slash9"]


def _in_xml(text: str) -> str:
    return f'<a b="{html.escape(text)}"><c>{html.escape(text)}</c><d e="x@y"/></a>'


@pytest.mark.parametrize("password", PASSWORDS)
@pytest.mark.parametrize("form", FORMS)
def test_a_password_is_masked_by_its_form_in_any_document(form: str, password: str) -> None:
    if (":" in password and "@tcp" in form) or ("@" in password and "oracle" in form):
        password = password.replace(":", "").replace("@", "")  # the drivers do not accept them either
    text, masked = form.replace("PW", password), form.replace("PW", "***")
    assert redaction.redact(text) == redaction.mask(masked) == masked
    assert redaction.may_have_secret(json.dumps(text).encode())
    assert json.loads(redaction.mask(json.dumps([text, "x@y"]))) == [masked, "x@y"]
    element = ElementTree.fromstring(redaction.mask(_in_xml(text)))
    assert (element.get("b"), element.findtext("c")) == (masked, masked)
    for size in (1, 7):
        data, redactor = f"{text}\n{text}".encode(), redaction.StreamRedactor()
        chunks = [redactor.feed(data[start : start + size]) for start in range(0, len(data), size)]
        assert (b"".join(chunks) + redactor.finish()).decode() == f"{masked}\n{masked}"


@pytest.mark.parametrize(
    ("text", "masked"),
    [
        ("next=postgres%3A%2F%2Fapp%3AHunter%25402x%40db%2Fx", "next=postgres%3A%2F%2Fapp%3A***%40db%2Fx"),
        (r'"redis:\/\/app:Hunter\/2x@db"', r'"redis:\/\/app:***@db"'),
        ("""postgres://app:it's"mine@db""", "postgres://app:***@db"),
        ("(host=db password=hunter)", "(host=db password=***)"),
        ("password='two words'", "password='***'"),
        ("<password>Hunter2x</password>", "<password>***</password>"),
        ("Authorization: Bearer eyJhbGci.OiJIUzI1", "Authorization: Bearer ***"),
        ("nats://0123456789abcdef@db", "nats://***@db"),
    ],
)
def test_other_spellings_are_masked(text: str, masked: str) -> None:
    assert redaction.redact(text) == masked


@pytest.mark.parametrize(
    "text",
    [
        "key=orders:17 token=8f3a77c1 fencing_token=123456789 lock_key=k12345678 LOCK_KEY=orders17",
        "Redis(password=server.password), connect(password=password), password = os.environ['X']",
        "password: authentication failed (using password: YES); --password is required; 3 passed",
        'f"redis://:{password}@{host}" redis://:$PASSWORD@db redis://${USER:-a}:${PW}@db password: $db_pw',
        '["http://db:80","a@b"] <a>http://db:80</a><b>a@b</b> ssh://deployer@host image:1@sha256:0a',
        '{"secret": 1234567, "password": null} --password-file /run/pw PWD=/home/me mysql -p3306 docker run -u 0:0',
    ],
)
def test_text_without_a_secret_stays(text: str) -> None:
    assert redaction.redact(text) == text


def test_a_registered_word_hides_no_form_and_renames_no_system() -> None:
    with mock.patch.object(redaction, "_spellings", ()):
        redaction.register("password")
        redaction.register("redis")
        assert redaction.redact("password=Hunter2x x://a:redis99x@b") == "***=*** x://a:***@b"
        assert redaction.mask_document({"system": "redis"}) == {"system": "redis"}


def test_a_password_is_masked_anywhere_in_an_endless_line() -> None:
    data, redactor = (b"x" * 9_973 + b" redis://a:Hunter2x@b ") * 40, redaction.StreamRedactor()
    chunks = [redactor.feed(data[start : start + 1_001]) for start in range(0, len(data), 1_001)]
    assert len(redactor.unfinished()) <= redaction.LINE_BYTES_MAX
    assert b"".join(chunks) + redactor.finish() == data.replace(b"Hunter2x", b"***")


@pytest.mark.parametrize(
    ("source", "has_password"),
    [
        ('connect("redis://app:LiteralPw9x@cache")', True),
        ('PASSWORD = "correct horse battery"', True),
        ('run: [./client, --password, "Hunter2x"]', True),
        ("run: [./client, --password, Hunter2x]", True),
        ('connect("postgres://postgres:postgres@db")  # or redis://user:password123@localhost', False),
        ('REDIS_KEY = "jobs:nightly-2"; password = settings.database_password', False),
        ("connect(password=database_password_2, secret=uuid4().hex)\npassword=configured_password\n", False),
    ],
)
def test_only_a_literal_password_withholds_a_source_file(source: str, has_password: bool) -> None:
    assert redaction.has_password(source.encode()) is has_password


@pytest.mark.parametrize("inside", [*"'\"<>()[]{},;&#@`|^\\", '"<', '",', '">'])
def test_no_character_ends_the_password_of_a_url_in_a_programs_output(inside: str) -> None:
    masked = redaction.redact(f"failed: redis://app:Qa1x{inside}Tail2z@db/0, retrying")
    assert masked == "failed: redis://app:***@db/0, retrying"


@pytest.mark.parametrize("inside", "'\"<>()[]{},;&#@")
@pytest.mark.parametrize("mask", [redaction.redact, redaction.mask])
def test_no_character_ends_the_password_of_a_dsn(mask, inside: str) -> None:
    assert mask(f"host=db password=Qa1x{inside}Tail2z dbname=x") == "host=db password=*** dbname=x"


@pytest.mark.parametrize(
    ("text", "masked"),
    [
        ("redis://app:Qa1x Tail2z@db/0", "redis://app:***@db/0"),
        ("connecting to redis://app:Qa25xyz", "connecting to redis://app:***"),
        ("Server=db;Password=Qa1xyz;User Id=app", "Server=db;Password=***;User Id=app"),
    ],
)
def test_a_password_may_have_spaces_or_be_cut_off(text: str, masked: str) -> None:
    assert redaction.redact(text) == masked


@pytest.mark.parametrize(
    "text",
    [
        "redis://db:6379 refused; mail ops@example.org",
        '{"url":"redis://db:6379","mail":"ops@example.org"}',
        "cannot reach http://[::1]:2379",
        "pulling docker://redis:latest",
        'connect(password=b64decode("x"))',
        "connect(password=b64decode(stored), db=0)",
    ],
)
def test_what_resembles_such_a_password_stays(text: str) -> None:
    assert redaction.redact(text) == text
