"""The ways in which users install Fencepost. Each returns the directory of its programs."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
#: In the environment of these tests, with a cache that all share.
UV = Path(sys.executable).parent / "uv"


def run(*words: str | Path, **env: str) -> None:
    done = subprocess.run([*words], env={**os.environ, **env}, capture_output=True, text=True, timeout=800, check=False)
    assert done.returncode == 0, done.stderr


def uv(*words: str | Path, **env: str) -> None:
    run(UV, *words, **env)


def wheel(folder: Path) -> Path:
    """From the files of the last commit, in an environment of its own."""
    (folder / "source").mkdir()
    archive = subprocess.run(["git", "archive", "HEAD"], cwd=ROOT, capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", folder / "source"], input=archive.stdout, check=True)
    uv("build", "--quiet", "--wheel", "--out-dir", folder / "dist", folder / "source")
    uv("venv", "--quiet", "--python", sys.executable, folder / "env")
    (made,) = (folder / "dist").glob("*.whl")
    uv("pip", "install", "--quiet", "--python", folder / "env", made)
    shutil.rmtree(folder / "source")
    return folder / "env" / "bin"


def git_url(folder: Path) -> Path:
    """As a tool, on a machine without a compiler."""
    places = {"UV_TOOL_DIR": str(folder / "tools"), "UV_TOOL_BIN_DIR": str(folder / "bin")}
    uv("tool", "install", "--quiet", "--python", sys.executable, f"git+file://{ROOT}", CC="no-compiler", **places)
    return folder / "bin"


def pipx(folder: Path) -> Path:
    uv("venv", "--quiet", "--python", sys.executable, folder / "own")
    uv("pip", "install", "--quiet", "--python", folder / "own", "pipx")
    places = {"PIPX_HOME": str(folder / "tools"), "PIPX_BIN_DIR": str(folder / "bin"), "PIPX_MAN_DIR": str(folder)}
    run(folder / "own" / "bin" / "pipx", "install", "--python", sys.executable, f"git+file://{ROOT}", **places)
    return folder / "bin"
