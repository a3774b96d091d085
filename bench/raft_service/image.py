"""Builds the service's image, with each file of `bugs/` and `unseen/` as a switch."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path

import docker

from bench.switched_bugs.service import GOPATH, Service, position

HERE = Path(__file__).parent
TAG = "fencepost-bench/raft-service"
BUGS = {path.stem: path for path in sorted(HERE.glob("bugs/*.toml"))}
UNSEEN = {path.stem: path for path in sorted(HERE.glob("unseen/*.toml"))}
RAFT = "src/github.com/hashicorp/raft"


def _plant(packages: Mapping[str, Path]) -> None:
    insertions: defaultdict[Path, list[tuple[int, str]]] = defaultdict(list)
    for definition in [*BUGS.values(), *UNSEEN.values(), HERE / "probe/replies.toml"]:
        variable = "bug_" + definition.stem.replace("-", "_")
        for edit in tomllib.loads(definition.read_text())["edit"]:
            package, name = edit["file"].split("/")
            path = packages[package] / name
            text = path.read_text()
            try:
                insertions[path].append((position(text, edit), edit["code"].replace("BUG", variable)))
            except ValueError:
                sys.exit(f"{definition.name} does not fit {edit['file']}; the bugs are written for raft 1.1.2")
            clause = next(re.finditer(r"^package \w+", text, re.MULTILINE)).end()
            insertions[path] += [(clause, f'; import "{module}"') for module in ["probe", *edit.get("imports", [])]]
            insertions[path].append((len(text), "\nvar _ = probe.Log\n"))
        insertions[path].append((len(text), f'\nvar {variable} = probe.New("{definition.stem}")\n'))
    for path, pieces in insertions.items():
        text = path.read_text()
        for at, code in sorted(dict.fromkeys(pieces), key=lambda piece: -piece[0]):
            text = text[:at] + code + text[at:]
        path.write_text(text)


def build() -> None:
    if not (shutil.which("go") and (GOPATH / f"{RAFT}-boltdb").exists()):
        sys.exit("Go or the Raft library is missing; as root on Debian 12, `make needs` installs them")
    with tempfile.TemporaryDirectory() as temporary:
        top = Path(temporary)
        root = top / "image/root"
        shutil.copytree(HERE / "probe", top / "src/probe")
        service = shutil.copytree(HERE / "src", top / "src/locksvc")
        _plant({"src": service, "raft": shutil.copytree(GOPATH / RAFT, top / RAFT)})
        for folder in ("data", "var/log"):
            (root / folder).mkdir(parents=True)
        go = os.environ | {"GO111MODULE": "off", "CGO_ENABLED": "0", "GOPATH": f"{top}:{GOPATH}"}
        subprocess.run(["go", "build", "-trimpath", "-o", root / "locksvc", "locksvc"], env=go, check=True)
        (root.parent / "Dockerfile").write_text('FROM scratch\nCOPY root /\nENTRYPOINT ["/locksvc"]\n')
        docker.from_env().images.build(path=str(root.parent), tag=TAG, rm=True)


SERVICE = Service(HERE / "project", "locksvc", BUGS, build, unseen=UNSEEN)
