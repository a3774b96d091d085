"""What a team would have: images without a shell, a certificate, a Compose project."""

from __future__ import annotations

import io
import json
import re
import shutil
import subprocess
import tarfile
from pathlib import Path
from urllib.parse import quote

from cluster.places.docker.compose import compose_cli
from cluster.places.docker.engine import has_image
from cluster.systems import conda
from tests.docker_engine import compose_engine
from tests.fencepost.started import finish, start

PASSWORD = "s3cr3t/p@ss$word"
WORKLOAD = "workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 2s, hold: 100ms..200ms}\n"


def current_compose():
    """Return the path of the Go Compose, which is installed from conda-forge on first use."""
    return conda.install(["docker-compose>=5"], print).program("docker-compose")


def use_current_compose(monkeypatch):
    program = current_compose()
    monkeypatch.setattr(compose_cli, "command", lambda: (program,))


def scratch_image(program, *others):
    """Return an image with only these programs and their libraries. The first is the entrypoint."""
    repository = f"fencepost-test/{program}"
    if not has_image(compose_engine(), f"{repository}:scratch"):
        programs = [shutil.which(name) for name in (program, *others)]
        libraries = re.findall(r"(/\S+) \(", subprocess.check_output(["ldd", *programs], text=True))
        content = io.BytesIO()
        with tarfile.open(fileobj=content, mode="w", dereference=True) as archive:
            for path in sorted({*programs, *libraries}):
                archive.add(path)
        changes = [f'ENTRYPOINT ["{programs[0]}"]', "USER 4321"]
        compose_engine().api.import_image_from_data(content.getvalue(), repository, "scratch", changes)
    return f"{repository}:scratch"


def redis_image():
    return scratch_image("redis-server", "redis-cli")


def certificate(folder):
    """Write a self-signed tls/cert.pem for the name `lock`, and tls/key.pem."""
    (tls := folder / "tls").mkdir()
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=lock"
    command += " -addext subjectAltName=DNS:lock -keyout key.pem -out cert.pem"
    subprocess.run(command.split(), cwd=tls, check=True, capture_output=True)
    (tls / "key.pem").chmod(0o644)
    return tls


def example(name):
    """Return the text of a scenario in this directory."""
    return Path(__file__).with_name(f"{name}.yaml").read_text("utf-8")


def etcd_project(folder):
    """Write the project, and its scenario as s.yaml. Return the image."""
    certificate(folder)
    (folder / "data").mkdir()
    (folder / "data").chmod(0o777)
    shutil.copy(Path(__file__).with_name("etcd.compose.yaml"), folder / "compose.yaml")
    (folder / "s.yaml").write_text(example("etcd-faults"))
    return scratch_image("etcd")


def fencepost(folder, *arguments):
    """Return the exit code and the output of a command."""
    code, stdout, stderr = finish(start(*arguments, cwd=folder, env={"PW": PASSWORD}, long_budgets=True))
    print(stdout, stderr)
    return code, stdout + stderr


def stored(folder, name):
    return json.loads((folder / "store" / "latest" / name).read_text())


def assert_no_password(folder, output):
    files = [path for path in (folder / "store").rglob("*") if path.is_file()]
    assert files
    for spelling in (PASSWORD, quote(PASSWORD, safe=""), PASSWORD[:6]):
        assert spelling not in output
        assert [path for path in files if spelling.encode() in path.read_bytes()] == []
