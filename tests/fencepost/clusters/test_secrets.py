"""A run has one set of secrets, and none of them reaches its output."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
import yaml

from cluster import redaction, secret_forms
from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.places.docker.compose import compose_cli, masking, project
from fencepost.commands.maintenance import doctor
from fencepost.runs.provenance import stored_secrets
from tests.fencepost import everyones_lock
from tests.needed import needs_program

FILES = {
    ".env": "DB_PASSWORD=Cnry01dotenv\nexport API_KEY='Cnry02apikey'\nUPSTREAM_PASSWORD=Cnry18renamed # ours\n"
    "FAR_TOKEN=Cnry21far\n",
    "node.env": "ADMIN_PASSWORD=Cnry03envfile\nSTRIPE_KEY=Cnry04envfilekey\nINDIRECT=Cnry21far\n",
    "db.txt": "Cnry14secretfile\n",
    "app.conf": "port 6379\nrequirepass Cnry20conf\n",
    "compose.yaml": """
services:
  lock:
    image: localhost/fencepost-python
    command: [sh, -c, 'echo "$$@"; env; cat /run/secrets/db /etc/app.conf; exit 1', sh, --password, Cnry10flag,
      --token=Cnry11flageq, -p, Cnry12shortflag, --db, "postgres://app:Cnry13flagurl@db/app", "${SHELL_SECRET}"]
    expose: ["8080"]
    env_file: node.env
    environment:
      DB_PASSWORD: ${DB_PASSWORD}
      API_KEY: ${API_KEY}
      MYSQL_PWD: Cnry05mysqlpwd
      REDISCLI_AUTH: Cnry06auth
      DATABASE_URL: postgres://app:Cnry07url@db:5432/app
      JDBC: jdbc:postgresql://db/app?user=app&password=Cnry08jdbc
      GOSSIP: Cnry09unusual
      UPSTREAM: ${UPSTREAM_PASSWORD}
      FALLBACK: ${OTHER_PASSWORD:-Cnry22default}
      GO_DB: app:Cnry19godsn@tcp(db:3306)/app
    secrets: [db]
    volumes: ["./app.conf:/etc/app.conf:ro"]
secrets:
  db: {file: ./db.txt}
""",
}
#: Nothing marks this one as a secret.
UNMARKED = {"Cnry09unusual"}


needs_compose = needs_program("docker")


def passwords(text):
    return set(re.findall(r"Cnry\d+[a-z]+", text))


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())
    monkeypatch.setenv("SHELL_SECRET", "Cnry17shell")
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)


@needs_compose
def test_logs_and_the_stored_project_are_masked_with_the_same_secrets(tmp_path):
    resolved = project.load(Deployment((str(tmp_path / "compose.yaml"),)))
    log, redactor = "\n".join([*FILES.values(), "Cnry17shell"]).encode(), redaction.StreamRedactor()
    stored = b"".join(redactor.feed(log[at : at + 7]) for at in range(0, len(log), 7)) + redactor.finish()
    assert passwords(stored.decode()) == passwords(yaml.safe_dump(masking.masked(resolved))) == UNMARKED
    assert b"port 6379" in stored


@pytest.mark.slow
@pytest.mark.containers
@needs_compose
def test_a_node_that_logs_its_passwords_and_exits_discloses_none(tmp_path):
    Path("client.py").write_text(everyones_lock.PYTHON.replace('server = "files"', 'compose = "compose.yaml"'))
    done = everyones_lock.fencepost("test", "client", "--junit", "junit.xml", "--markdown", "summary.md", cwd=tmp_path)
    written = [Path("junit.xml"), Path("summary.md"), *filter(Path.is_file, Path("store").rglob("*"))]
    texts = [done.stdout, done.stderr, *(file.read_text(errors="replace") for file in written)]
    assert passwords("\n".join(texts)) == UNMARKED, done.stdout + done.stderr
    assert stored_secrets.search([Path("store")]).found == []


@pytest.mark.parametrize(
    ("service", "logged"),
    [
        ({"environment": {"DB": "postgres://app:p%40ss%2Fw0rd@db/app"}}, "p@ss/w0rd"),
        ({"environment": {"DB": "redis://:se@cr3t@db:6379,redis://other:6379"}}, "se@cr3t"),
        ({"environment": {"DB": "host=db user=app password=s3cr3t1 sslmode=disable"}}, "s3cr3t1"),
        ({"environment": {"DB": "Server=db;User Id=app;Pwd=s3cr3t1;Encrypt=true"}}, "s3cr3t1"),
        ({"environment": {"DB": "https://db/?password=s3cr3t1&user=app"}}, "s3cr3t1"),
        ({"environment": {"CONFIG": '{"db": {"password": "two words"}}'}}, "two words"),
        ({"environment": {"DB_PW": "a$$b&c<d"}}, r"a$b\u0026c\u003cd"),
        ({"environment": {"AWS_SECRET_ACCESS_KEY": "/Kx7Qp+Zr2"}}, "/Kx7Qp+Zr2"),
        ({"environment": {"TLS": "-----BEGIN PRIVATE KEY-----\nMIIEvQIBAD\nANBgkqhkiG\n"}}, "ANBgkqhkiG"),
        ({"command": ["serve", "--password", "it's two"]}, "it's two"),
    ],
)
def test_a_secret_is_masked_as_a_node_would_log_it(service, logged):
    masking.register({"services": {"a": service}}, {})
    assert redaction.redact(f"using {logged} now") == "using *** now"


def test_a_compose_secret_from_a_variable_is_masked():
    masking.register({"services": {}, "secrets": {"db": {"environment": "DB"}}}, {"DB": "s3cr3t1"})
    assert redaction.redact("s3cr3t1") == redaction.MASK


def test_settings_stay_readable_in_logs():
    environment = {
        "AUTH_MODE": "token", "KEY_PREFIX": "locks", "TOKEN_TTL": "30000", "VALKEY_PRIMARY": "node1", "API_KEY": "dev",
        "ETCD_INITIAL_CLUSTER_TOKEN": "etcd-cluster", "PEERS": "http://node1:2380,http://b:1", "TLS_KEY": "/k.pem",
    }  # fmt: skip
    command = "serve -p 127.0.0.1:8080 --initial-cluster-token etcd-cluster --password $$PASSWORD"
    masking.register({"services": {"a": {"environment": environment, "command": command}}}, {})
    log = "node1 gave token 30000 for locks/k of device 2380 in etcd-cluster at 127.0.0.1:8080 with /k.pem"
    assert redaction.redact(log) == log


def test_only_clear_secrets_of_the_environment_count():
    environment = {"PWD": "/home/me", "LOCK_KEY": "orders", "MY_TOKEN": "s3cr3t1", "DB": "redis://:s3cr3t2@db"}
    environment |= {"MESSAGE": "Fix password: handling", "PG": "host=db password=hunterx"}
    assert set(secret_forms.in_environment(environment)) == {"s3cr3t1", "s3cr3t2", "hunterx"}


@pytest.mark.parametrize("name", ["nodes/n1/node.log", "cases/a/results.json", "report.html"])
@pytest.mark.parametrize(
    ("line", "secret"),
    [
        ("['--password', 'hunter2x']", True),
        ("{'STRIPE_KEY': 'hunter2x'}", True),
        ("DB_PASSWORD=hunterx", True),
        ("postgres://app:hunter2x@db/app", True),
        ("app:hunter2x@tcp(db:3306)/app", True),
        ("requirepass hunter2x", True),
        ("got Cnry17shell", True),
        ("DB_PASSWORD=*** redis://:***@db redis://:$PASSWORD@db", False),
        ("key=orders:17 token=8f3a77c1 fencing_token=123456789 lock_key=k12345678", False),
        ("Redis(password=server.password), password: authentication failed", False),
    ],
)
def test_stored_output_is_searched(tmp_path, name, line, secret):
    file = tmp_path / "store/run" / name
    file.parent.mkdir(parents=True)
    (tmp_path / "store/run/versions.json").write_text("{}")
    spelled = {".json": json.dumps(line.replace("'", '"')), ".html": line.replace("'", "&#39;")}
    file.write_text("x " * 2000 + spelled.get(file.suffix, line))
    assert [one for one, _ in stored_secrets.search([tmp_path / "store"]).found] == ([file] if secret else [])


@needs_compose
def test_doctor_knows_the_secrets_of_the_project(monkeypatch):
    monkeypatch.setattr(doctor, "CHECKS", ())
    monkeypatch.setattr(doctor, "_why_cannot_run", lambda *_: None)
    Path("store").mkdir()
    Path("store/node.log").write_text("read Cnry14secretfile")
    assert [check.ok for check in doctor.examine().checks] == [False]


@pytest.mark.parametrize(("services", "replicas"), [(60, 100), (6000, 1)])
def test_containers_are_limited_in_total(services, replicas):
    with pytest.raises(PlaceError, match="6,000 containers"):
        project._split_replicas({f"s{number}": {"scale": replicas} for number in range(services)})


def test_a_million_replicas_are_refused(monkeypatch):
    monkeypatch.setattr(compose_cli, "resolve", lambda *_: {"services": {"a": {"image": "a", "scale": 10**6}}})
    with pytest.raises(PlaceError, match="1,000,000 replicas"):
        project.load(Deployment(("compose.yaml",)))
