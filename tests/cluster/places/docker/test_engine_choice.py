"""Which Docker engine is talked to: the one that the command `docker` would use."""

from __future__ import annotations

import hashlib
import json
import os
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from cluster.places.docker import cli_context, engine
from tests.needed import needs_program


class Engine(BaseHTTPRequestHandler):
    """As much of one as it takes to connect."""

    def do_GET(self) -> None:
        body = b'{"ApiVersion": "1.45", "MinAPIVersion": "1.24"}' if self.path.endswith("/version") else b"OK"
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def address_string(self) -> str:
        return "a socket"

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture
def rootless(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """A context as `dockerd-rootless-setuptool.sh install` makes and selects one; the engine's address."""
    address = f"unix://{tmp_path}/docker.sock"
    meta = tmp_path / "contexts" / "meta" / hashlib.sha256(b"rootless").hexdigest() / "meta.json"
    meta.parent.mkdir(parents=True)
    endpoints = {"docker": {"Host": address, "SkipTLSVerify": False}}
    meta.write_text(json.dumps({"Name": "rootless", "Metadata": {}, "Endpoints": endpoints}))
    (tmp_path / "config.json").write_text(json.dumps({"currentContext": "rootless"}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    with socketserver.ThreadingUnixStreamServer(str(tmp_path / "docker.sock"), Engine) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield address
        server.shutdown()


def test_the_selected_context_says_where_the_engine_is(rootless: str, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []
    answer = Engine.do_GET
    monkeypatch.setattr(Engine, "do_GET", lambda self: (asked.append(self.path), answer(self)))
    engine.connect().close()
    assert any(path.endswith("/_ping") for path in asked)
    monkeypatch.setenv("DOCKER_HOST", f"{rootless}.nowhere")
    with pytest.raises(PlaceError, match="Docker can't be reached"):
        engine.connect()


@pytest.mark.usefixtures("rootless")
def test_a_context_that_there_is_not_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_CONTEXT", "elsewhere")
    with pytest.raises(PlaceError, match="there is no Docker context elsewhere: see `docker context ls`"):
        engine.connect()


@needs_program("docker")
@pytest.mark.parametrize(
    ("config", "variable"),
    [
        (None, "lab"),
        (None, ""),
        ('{"currentContext": "lab"}', ""),
        ('{"currentContext": "lab"}', "default"),
        ('{"currentContext": ""}', ""),
        ("{broken", ""),
    ],
)
def test_the_context_is_the_one_of_the_command(
    config: str | None, variable: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    docker = ["docker", "context"]
    subprocess.run([*docker, "create", "lab", "--docker", "host=unix:///lab.sock"], capture_output=True, check=True)
    if config is not None:
        (tmp_path / "config.json").write_text(config)
    monkeypatch.setenv("DOCKER_CONTEXT", variable)
    asked = [*docker, "inspect", "--format", "{{.Endpoints.docker.Host}}"]
    told = subprocess.run(asked, capture_output=True, text=True, check=True).stdout.strip()
    assert cli_context.selected().get("base_url", "unix:///var/run/docker.sock") == told


@pytest.mark.parametrize("address", ["ssh://me@127.0.0.1:1", "tcp://127.0.0.1:port", "tcp://127.0.0.1:1", "nowhere"])
def test_an_address_without_an_engine_is_told(address: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", address)
    with pytest.raises(PlaceError, match="Docker can't be reached"):
        engine.connect()


@pytest.mark.usefixtures("rootless")
@pytest.mark.parametrize("content", ["{broken", "{}", "[]"])
def test_a_broken_context_is_told(content: str) -> None:
    (meta,) = Path(os.environ["DOCKER_CONFIG"]).rglob("meta.json")
    meta.write_text(content)
    with pytest.raises(PlaceError, match="the Docker context rootless can't be read"):
        engine.connect()
