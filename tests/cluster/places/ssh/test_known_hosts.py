"""Files of known hosts, as ssh itself reads them."""

from __future__ import annotations

import base64
import itertools
import socket
import struct
import subprocess
from pathlib import Path

import paramiko
import pytest

from cluster.errors import PlaceError
from cluster.places.ssh import keys, known_hosts
from cluster.places.ssh.host_config import Host
from tests.needed import needs_program

pytestmark = needs_program("ssh-keygen")

KEYS = [paramiko.ECDSAKey.generate() for _ in range(3)]
MINE, OTHER, THIRD = (f"{key.get_name()} {key.get_base64()}" for key in KEYS)
RSA = paramiko.RSAKey.generate(2048)

NAMES = ("lab1", "Lab1", "lab1.example.org", "[lab1]:2222", "10.0.0.7", "[10.0.0.7]:2222", "::1", "lab[1]")
PATTERNS = (
    "lab1",
    "LAB1,other",
    "lab?",
    "*",
    "*.example.org",
    "!lab1,*",
    "*,!*.example.org",
    "!lab1",
    "[lab1]:2222",
    "[*]:2222",
    "10.0.0.*",
    "lab[1]",
    "l*1*",
    "lab1,",
    "",
)


def file(path: Path, *lines: str) -> Path:
    path.write_text("\n".join(lines) + "\n")
    return path


def found(path: Path, name: str) -> bool:
    """Whether ssh finds the host there."""
    asked = ["ssh-keygen", "-F", name, "-f", str(path)]
    return subprocess.run(asked, capture_output=True, check=False).returncode == 0


@pytest.mark.live
@pytest.mark.slow
def test_names_match_as_for_ssh(tmp_path: Path) -> None:
    lines = [f"{pattern} {MINE}" for pattern in PATTERNS]
    known = file(tmp_path / "known", *lines)
    read = {line.number: line for line in known_hosts._read(known)}
    differ = []
    for number, name in itertools.product(range(len(PATTERNS)), NAMES):
        by_ssh = found(file(tmp_path / "one", lines[number]), name)
        ours = number + 1 in read and read[number + 1].about(name.lower())
        if by_ssh != ours:
            differ.append((PATTERNS[number], name, by_ssh))
    assert differ == []


def test_hashed_names_are_known_and_broken_lines_passed_over(tmp_path: Path) -> None:
    path = file(tmp_path / "known", f"lab1 {MINE}", f"[lab2]:2222 {OTHER}")
    subprocess.run(["ssh-keygen", "-q", "-H", "-f", str(path)], capture_output=True, check=True)
    assert "lab" not in path.read_text()
    broken = [
        "lab1",
        "lab1 ssh-ed25519",
        "lab1 ssh-ed25519 AAAA=B",
        f"lab1 ssh-ed25519 {MINE.split()[1]}",
        f"@strange lab1 {OTHER}",
        "|1|x|y " + OTHER,
        f"# lab1 {OTHER}",
        "\x00\ufffd",
        "",
    ]
    path.write_text("\n".join([*broken, path.read_text()]))
    assert [line.key for line in known_hosts.look_up("lab1", 22, [path]).keys] == [KEYS[0].asbytes()]
    assert known_hosts.look_up("lab2", 2222, [path, tmp_path / "nowhere"]).has(KEYS[1].asbytes())
    assert known_hosts.look_up("lab2", 22, [path]) == known_hosts.HostEntries()


def judge(path: Path, key: paramiko.PKey, port: int = 22, *, accept_new: bool = False) -> str:
    """What is said against the host; empty if it is let in."""
    host = Host("lab1", "me", "10.0.0.7", port, known_hosts=path)
    try:
        policy = keys.KnownKeys(host, accept_new=accept_new)
        policy.missing_host_key(paramiko.SSHClient(), known_hosts.entry_name("lab1", port), key)
    except PlaceError as problem:
        return str(problem)
    return ""


@pytest.mark.parametrize("port", [22, 2222])
def test_a_host_is_judged_by_all_that_is_known(tmp_path: Path, port: int) -> None:
    name = known_hosts.entry_name("lab1", port)
    path = file(
        tmp_path / "known", f"@cert-authority * {THIRD}", f"@revoked * {OTHER}", f"{name},x {MINE}", f"* {OTHER}"
    )
    assert judge(path, KEYS[0], port) == ""
    assert judge(path, KEYS[1], port, accept_new=True).startswith(
        f"the host key of me@lab1{':2222' * (port > 22)} was revoked ({path}, line 2)"
    )
    assert "has changed: expected ecdsa-sha2-nistp256 SHA256:" in judge(path, KEYS[2], port, accept_new=True)
    assert "has changed: expected ecdsa-sha2-nistp256 SHA256:" in judge(path, RSA, port)


def test_who_is_known_by_an_authority_alone_gets_the_line_to_add(tmp_path: Path) -> None:
    path = file(tmp_path / "known", f"@cert-authority lab* {THIRD}")
    told = judge(path, KEYS[0], 2222)
    assert (
        f"is covered only by a certificate authority ({path}, line 1), and host certificates are not supported" in told
    )
    assert told.splitlines()[-1] == f"[lab1]:2222 {MINE}"
    assert judge(path, KEYS[0], 2222, accept_new=True) == judge(path, KEYS[0], 2222) == ""


def test_at_another_port_the_plain_name_vouches_but_does_not_contradict(tmp_path: Path) -> None:
    """As ssh does (`check_host_key` in sshconnect.c, "checking without port identifier")."""
    path = file(tmp_path / "known", f"lab1 {MINE}")
    assert judge(path, KEYS[0], 2222) == ""
    assert "is unknown" in judge(path, KEYS[1], 2222)
    assert "has changed" in judge(path, KEYS[1])


@pytest.mark.parametrize("others", [(), (f"lab1 {MINE}", f"@revoked * {MINE}")])
def test_a_host_with_several_keys_is_asked_for_one_that_is_known(tmp_path: Path, others: tuple[str, ...]) -> None:
    path = file(tmp_path / "known", *others, f"lab1 ssh-rsa {RSA.get_base64()}")
    ours, theirs = socket.socketpair()
    with ours, theirs:
        policy = keys.KnownKeys(Host("lab1", "me", "10.0.0.7", known_hosts=path), accept_new=False)
        asked = policy.transport(ours).get_security_options().key_types
    assert asked[:2] == ("rsa-sha2-512", "rsa-sha2-256")
    assert "ssh-ed25519" in asked


def security_key(path: Path) -> Path:
    """A private key's file as `ssh-keygen -t ed25519-sk` writes it, in the format of PROTOCOL.key and PROTOCOL.u2f."""

    def text(content: bytes) -> bytes:
        return struct.pack(">I", len(content)) + content

    public = text(b"sk-ssh-ed25519@openssh.com") + text(bytes(32)) + text(b"ssh:")
    private = bytes(8) + public + b"\x01" + text(b"handle") + text(b"") + text(b"me")
    private += bytes(range(1, 9))[: -len(private) % 8]
    content = b"openssh-key-v1\0" + text(b"none") * 2 + text(b"") + struct.pack(">I", 1) + text(public) + text(private)
    lines = base64.encodebytes(content).decode()
    path.write_text(f"-----BEGIN OPENSSH PRIVATE KEY-----\n{lines}-----END OPENSSH PRIVATE KEY-----\n")
    path.chmod(0o600)
    return path


def test_a_key_that_a_security_key_holds_is_left_to_an_agent(tmp_path: Path) -> None:
    path = security_key(tmp_path / "id_ed25519_sk")
    by_ssh = subprocess.run(["ssh-keygen", "-y", "-f", str(path)], capture_output=True, text=True, check=True)
    assert by_ssh.stdout.startswith("sk-ssh-ed25519@openssh.com ")
    key, why = keys.private(path)
    assert key is None
    assert why.startswith("cannot be used from its file alone (")


@needs_program("ssh-agent")
def test_of_all_that_an_agent_has_the_named_key_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As by ssh: a server lets nobody in who has shown it six others before (`MaxAuthTries`)."""
    monkeypatch.setenv("SSH_AUTH_SOCK", str(tmp_path / "agent"))
    path = tmp_path / "key"
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(tmp_path / "agent")], stdout=subprocess.PIPE) as agent:
        try:
            assert agent.stdout is not None
            agent.stdout.readline()  # it listens
            for name in ("other", "key"):
                subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / name], check=True)
                subprocess.run(["ssh-add", "-q", tmp_path / name], check=True)
            subprocess.run(["ssh-keygen", "-q", "-p", "-N", "secret", "-f", path], capture_output=True, check=True)
            key, why = keys.private(path)
            assert key is not None
            assert (f"ssh-ed25519 {key.get_base64()}", why) == (
                " ".join(path.with_suffix(".pub").read_text().split()[:2]),
                "",
            )
        finally:
            agent.terminate()
    assert keys.private(path) == (None, "has a passphrase")
