"""What a run stores of the user's directory, and that no secret is among it."""

import base64
import json
import shutil
import subprocess
import tarfile
import zipfile

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from cluster import redaction
from fencepost.basics import secret_files
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries import starter_files
from fencepost.commands.maintenance import doctor
from fencepost.runs.provenance import stored_secrets
from fencepost.runs.provenance.code_copy import CodeCopy
from fencepost.scenario import program_adapter_file
from tests.fencepost import everyones_lock
from tests.fencepost.printed import unwrapped
from tests.fencepost.typed import fencepost
from tests.needed import needs_program

Encoding, Format = serialization.Encoding, serialization.PrivateFormat
CURVE, EDWARDS = ec.generate_private_key(ec.SECP256R1()), ed25519.Ed25519PrivateKey.generate()
RSA = rsa.generate_private_key(65537, 1024)


def private(key, encoding, form, passphrase=None):
    protection = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
    return key.private_bytes(encoding, form, protection)


PEM = private(CURVE, Encoding.PEM, Format.PKCS8)
KEYS = {
    "pkcs8": PEM,
    "openssh": private(EDWARDS, Encoding.PEM, Format.OpenSSH),
    "encrypted pem": private(RSA, Encoding.PEM, Format.TraditionalOpenSSL, b"x"),
    "der pkcs8": private(EDWARDS, Encoding.DER, Format.PKCS8),
    "der pkcs1": private(RSA, Encoding.DER, Format.TraditionalOpenSSL),
    "der sec1": private(CURVE, Encoding.DER, Format.TraditionalOpenSSL),
    "der encrypted": private(RSA, Encoding.DER, Format.PKCS8, b"x"),
    "utf-16": PEM.decode().replace("\n", "\r\n").encode("utf-16"),
    "in json": json.dumps({"private_key": PEM.decode()}).encode(),
    "in source": " +\n".join(json.dumps(f"{line}\n") for line in PEM.decode().splitlines()).encode(),
    **{f"base64 {shift}": b"key: " + base64.b64encode(b" " * shift + PEM) for shift in range(3)},
    "jwk": json.dumps({"kty": "OKP", "d": "a" * 43}).encode(),
}
PUBLIC = serialization.PublicFormat.SubjectPublicKeyInfo
HARMLESS = {
    "public pem": RSA.public_key().public_bytes(Encoding.PEM, PUBLIC),
    "public der": RSA.public_key().public_bytes(Encoding.DER, PUBLIC),
    "a parser": b'if line == "-----BEGIN PRIVATE KEY-----":\n    parse(line)\n',
    "empty": b"",
}


@pytest.fixture(autouse=True)
def no_registered_secrets(monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())


@pytest.mark.parametrize("form", [*KEYS, *HARMLESS])
def test_a_private_key_is_recognized_by_its_content(tmp_path, form):
    (file := tmp_path / "data.go").write_bytes({**KEYS, **HARMLESS}[form])
    assert secret_files.suspicion(file) == (secret_files.PRIVATE_KEY if form in KEYS else None)


def test_a_private_key_is_recognized_inside_an_archive(tmp_path):
    (tmp_path / "data").write_bytes(PEM)
    with zipfile.ZipFile(tmp_path / "a.whl", "w", zipfile.ZIP_DEFLATED) as wheel:
        wheel.write(tmp_path / "data", "data")
    with tarfile.open(tmp_path / "a.tar.gz", "w:gz") as tar:
        tar.add(tmp_path / "data", "data")
    assert secret_files.suspicion(tmp_path / "a.tar.gz") == secret_files.PRIVATE_KEY
    copy = CodeCopy(RunFolder(tmp_path / "run"))
    copy.add_wheel("built", tmp_path / "a.whl")
    assert list(copy.secrets) == ["built/a.whl"]
    assert not copy.folder.code.exists()


@pytest.mark.parametrize(
    ("password", "content", "disclosed"),
    [
        ("pw-81-example", "# it is pw-81-example now", True),
        ("p@ss/word1", "redis://:p%40ss%2Fword1@host", True),
        ("redis", 'import redis\nserver = "redis"\n', False),
        ("redis", "redis\r\n", True),
        ("redis", 'PASSWORD = "redis"', True),
        ("redis", "url: redis://:redis@host", True),
    ],
)
def test_a_password_that_is_a_plain_word_counts_only_as_a_value(password, content, disclosed):
    redaction.register(password)
    assert redaction.discloses(content.encode()) is disclosed


def git(folder, *arguments):
    subprocess.run(["git", "-C", folder, *arguments], check=True, capture_output=True)


@pytest.fixture
def project(tmp_path):
    root = tmp_path / "project"
    files = (
        "main.go",
        "new.go",
        "local.go",
        "table.csv",
        "notes.txt",
        "named.conf",
        ".env",
        "tls.key",
        "a/secrets.json",
    )
    for name in files:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)
    (root / "client.yaml").write_text("server: files\nbuild: 'true'\ncommand: sh -c true named.conf\n")
    (root / "release").write_bytes(PEM)
    for name in ("outside.conf", "outside.go"):
        (tmp_path / name).write_text(name)
        (root / name).symlink_to(tmp_path / name)
    (root / "settings.go").symlink_to(".env")
    return root


def stored(root, tmp_path):
    program = program_adapter_file.read("client", root / "client.yaml").program
    copy = CodeCopy(RunFolder(tmp_path / "run"))
    sources, declared = program.sources(), bool(program.source_patterns)
    copy.add("library", root, program.file, sources, declared=declared, named=program.named_files())
    files = {str(file.relative_to(copy.folder.code)) for file in copy.folder.code.rglob("*") if file.is_file()}
    assert len(files) + len(copy.secrets) + len(copy.omitted) == len(sources), "each file is stored or listed"
    assert {"library/release", "library/tls.key", "library/a/secrets.json"} <= copy.secrets.keys()
    return {name.removeprefix("library/") for name in files} - {"client.yaml", "main.go", "new.go", "named.conf"}, files


def test_without_git_only_source_code_and_named_files_are_stored(project, tmp_path):
    others, files = stored(project, tmp_path)
    assert (others, len(files)) == ({"local.go", "outside.go"}, 6)


def test_with_git_tracked_files_and_new_source_code_are_stored_but_nothing_ignored(project, tmp_path):
    git(project, "init")
    (project / ".gitignore").write_text("local.go\n")
    git(project, "add", "main.go", "table.csv", "release", "tls.key", ".env", "outside.conf")
    others, files = stored(project, tmp_path)
    assert (others, len(files)) == ({"table.csv", "outside.go"}, 6)


def test_a_repository_that_ignores_the_adapter_has_no_say(project, tmp_path):
    git(tmp_path, "init")
    (tmp_path / ".gitignore").write_text("*\n")
    others, files = stored(project, tmp_path)
    assert (others, len(files)) == ({"local.go", "outside.go"}, 6)


def test_declared_sources_are_stored_except_for_secrets(project, tmp_path):
    git(project, "init")
    (project / ".gitignore").write_text("local.go\n")
    with (project / "client.yaml").open("a") as adapter:
        adapter.write("sources: [.]\n")
    others, _ = stored(project, tmp_path)
    assert others == {"local.go", "table.csv", "notes.txt", "outside.go"}


@pytest.mark.parametrize("language", starter_files.LANGUAGES[1:])
def test_starters_declare_their_sources(tmp_path, language):
    written = starter_files.program("mine", tmp_path, language).files
    (tmp_path / "other.go").write_text("")
    program = program_adapter_file.read("mine", tmp_path / "mine.yaml").program
    assert program.source_patterns
    assert program.sources() == sorted(written[:-1])


def holding(secret, folder):
    return [file for file in folder.rglob("*") if file.is_file() and secret in file.read_bytes()]


@pytest.mark.live
@needs_program("ssh-keygen")
@pytest.mark.slow
def test_an_audit_does_not_contain_its_signing_key(tmp_path):
    everyones_lock.write(tmp_path)
    (tmp_path / "README").write_text("not needed")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "release"], check=True)
    options = ("--subject", "client.sh", "--out", "audits/1.0", "--sign", "release")
    done = everyones_lock.fencepost("audit", "scenario.yaml", "--suite-only", *options, cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    assert holding(b"PRIVATE KEY", tmp_path / "audits") == []
    verified = fencepost("audit", "verify", tmp_path / "audits/1.0")
    assert verified.returncode == 0
    assert f"release ({secret_files.PRIVATE_KEY})" in (tmp_path / "audits/1.0/audit.html").read_text()
    assert stored_secrets.ADVICE not in unwrapped(verified.stdout)

    # The smaller copy is still the same program.
    (run,) = (tmp_path / "audits/1.0/runs").glob("*/2*")
    again = everyones_lock.fencepost("repro", "repro.yaml", "--json", "--store", tmp_path / "again", cwd=run)
    assert again.returncode == 1, again.stderr
    assert RunFolder(tmp_path / "again/latest").subject() == RunFolder(run).subject()

    # An earlier version stored the key.
    shutil.copy(tmp_path / "release", run / "code/library")
    assert stored_secrets.ADVICE in unwrapped(fencepost("audit", "verify", tmp_path / "audits/1.0").stdout)


def test_doctor_finds_secrets_in_stores_findings_and_audits(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(doctor, "CHECKS", ())
    monkeypatch.setattr(doctor, "_why_cannot_run", lambda *_: None)
    leaks = {"store/a/1": "release", "kept/f1": "pw", "audits/1.0/runs/a/1": "signer"}
    for folder in leaks:
        run = RunFolder(tmp_path / folder)
        (run.code / "library").mkdir(parents=True)
        run.versions.write_text("{}")
        run.repro.write_text(everyones_lock.SCENARIO + "auth: {password_file: /gone/pw}\n")
        (run.code / "library/client.sh").write_text("true")
    (tmp_path / "kept/f1/finding.json").write_text("{}")
    (tmp_path / "audits/1.0/statement.json").write_text("{}")
    assert [check.ok for check in doctor.examine().checks] == [True]
    for folder, name in leaks.items():
        (tmp_path / folder / "code/library" / name).write_bytes(b"hunter2" if name == "pw" else PEM)
    (check,) = doctor.examine().checks
    assert not check.ok
    assert {line.split()[0] for line in check.says.splitlines()} == {f"{a}/code/library/{b}" for a, b in leaks.items()}


@pytest.mark.live
@needs_program("redis-server")
@pytest.mark.parametrize("adapter", ["client", "imports"])
@pytest.mark.slow
def test_the_password_enters_neither_a_run_nor_a_finding(tmp_path, tmp_path_factory, adapter):
    everyones_lock.write(tmp_path, server="redis")
    password = "pw-4711-example"
    (tmp_path / "login.sh").write_text(f"{password}\n")  # named like source code
    (tmp_path / "settings.py").write_text(f"PASSWORD = {password!r}\n")
    (tmp_path / "imports.py").write_text("import settings\n" + everyones_lock.PYTHON.replace('"files"', '"redis"'))
    scenario = (tmp_path / "scenario.yaml").read_text().replace("library: client", f"library: {adapter}")
    with everyones_lock.redis(password) as port:
        login = f"servers: ['127.0.0.1:{port}']\nauth: {{password_file: login.sh}}\n"
        (tmp_path / "scenario.yaml").write_text(scenario + login)
        done = everyones_lock.fencepost("suite", "scenario.yaml", cwd=tmp_path)
        report = shutil.copytree(tmp_path / "store/latest", tmp_path_factory.mktemp("recipient") / "report")
        again = everyones_lock.fencepost("repro", "report/repro.yaml", cwd=report.parent)
    assert "lacks these files" in again.stdout, again.stdout + again.stderr
    assert done.returncode == 1, done.stdout + done.stderr
    assert list(tmp_path.glob(f"store/findings/*/code/library/{adapter}.*"))
    assert holding(password.encode(), tmp_path / "store") == []
    assert "library/settings.py" in RunFolder(tmp_path / "store/latest").section("left_out")["secrets"]
