"""Builds the managers' image, with each file of `bugs/` as a switch, and an image of this machine's PostgreSQL."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

import docker

from bench.switched_bugs.service import GOPATH, Service, position

HERE = Path(__file__).parent
BUGS = {path.stem: path for path in sorted(HERE.glob("bugs/*.toml"))}
POSTGRES = Path("/usr/lib/postgresql/15")
_IMPORTS = re.compile(r"^package main\s+import \((.*?)\)", re.MULTILINE | re.DOTALL)


def planted() -> str:
    """Return all sources as one file, so that a bug's code may use any import."""
    text = "".join(path.read_text() for path in sorted(HERE.glob("*/*.go")))
    imports = sorted({line for block in _IMPORTS.findall(text) for line in block.splitlines()})
    text = _IMPORTS.sub("", text)
    pieces = []
    for definition in [*BUGS.values(), HERE / "probe/trace.toml"]:
        variable = "bug_" + definition.stem.replace("-", "_")
        pieces.append((len(text), f'var {variable} = newBug("{definition.stem}")'))
        for edit in tomllib.loads(definition.read_text())["edit"]:
            pieces.append((position(text, edit), edit["code"].replace("BUG", variable)))
    for at, code in sorted(pieces, reverse=True):
        text = f"{text[:at]}\n{code}\n{text[at:]}"
    return "\n".join(["package main", "import (", *imports, ")", text])


def _fill_manager(root: Path) -> str:
    """Write an image's files, and return the rest of its Dockerfile."""
    (root / "var/log").mkdir(parents=True)
    source = root.parent / "main.go"
    source.write_text(planted())
    go = os.environ | {"GO111MODULE": "off", "CGO_ENABLED": "0", "GOPATH": str(GOPATH)}
    subprocess.run(["go", "build", "-trimpath", "-o", root / "manager", source], env=go, check=True)
    return 'ENTRYPOINT ["/manager"]'


def _fill_store(root: Path) -> str:
    programs = [f"{POSTGRES}/bin/{name}" for name in ("postgres", "initdb", "pg_isready")]
    programs += ["/bin/sh", "/bin/chown", "/bin/mkdir"]
    libraries = set(re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", *programs], text=True)))
    modules = [f"{POSTGRES}/lib/{name}.so" for name in ("plpgsql", "dict_snowball")]
    (root / "etc").mkdir(parents=True)
    files = [*programs, *libraries, *modules, "/usr/share/zoneinfo/UTC"]
    subprocess.run(["cp", "-L", "--parents", *files, root], check=True)
    shutil.copytree("/usr/share/postgresql/15", root / "usr/share/postgresql/15", ignore=shutil.ignore_patterns("man"))
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/data:/bin/sh\n")
    return f"""ENV PATH={POSTGRES}/bin:/bin PGDATA=/data
RUN mkdir -m 700 /data && chown 999:999 /data
USER postgres
RUN initdb -N -A trust --locale=C -E UTF8 --wal-segsize=1 && echo 'host all all samenet trust' >> /data/pg_hba.conf
STOPSIGNAL SIGINT"""


def build() -> None:
    if not (shutil.which("go") and (GOPATH / "src/github.com/lib/pq").exists() and POSTGRES.exists()):
        sys.exit("Go, lib/pq or PostgreSQL 15 is missing; as root on Debian 12, `make needs` installs them")
    for name, fill in (("manager", _fill_manager), ("store", _fill_store)):
        with tempfile.TemporaryDirectory() as top:
            Path(top, "Dockerfile").write_text(f"FROM scratch\nCOPY root /\n{fill(Path(top, 'root'))}\n")
            docker.from_env().images.build(path=top, tag=f"fencepost-bench/tiered-{name}", rm=True, network_mode="none")


SERVICE = Service(HERE / "project", "tiered", BUGS, build, {"fsync-off": {"FSYNC": "off"}})
