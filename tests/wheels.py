"""Small wheels and projects that install without a package index."""

import inspect
import zipfile
from pathlib import Path


def wheel(folder, name, version, code, requires=(), python=None):
    """Write a wheel with one module and return its path."""
    path = Path(folder, f"{name}-{version}-py3-none-any.whl")
    path.parent.mkdir(parents=True, exist_ok=True)
    info = f"{name}-{version}.dist-info"
    needs = "".join(f"Requires-Dist: {one}\n" for one in requires)
    needs += f"Requires-Python: {python}\n" if python else ""
    files = {
        f"{name}.py": code,
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{needs}",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    with zipfile.ZipFile(path, "w") as archive:
        for member, text in files.items():
            archive.writestr(member, text)
        archive.writestr(f"{info}/RECORD", "".join(f"{member},,\n" for member in [*files, f"{info}/RECORD"]))
    return path


def project(folder, name, version, code):
    """Write a project with its own build backend, which is much faster than setuptools."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.py").write_text(code)
    (folder / "pyproject.toml").write_text(
        '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'
    )
    (folder / "backend.py").write_text(
        f"import zipfile\nfrom pathlib import Path\n{inspect.getsource(wheel)}\n"
        "def build_wheel(out, *_, **__):\n"
        f"    return wheel(out, {name!r}, Path('VERSION').read_text(), Path('{name}.py').read_text()).name\n"
    )
    (folder / "VERSION").write_text(version)
    return folder


def offline(monkeypatch, folder):
    """Use an empty cache, and a directory as the only package source. Return that directory."""
    wheel(folder / "index", "setuptools", "80.0", "")
    monkeypatch.setenv("FENCEPOST_CACHE", str(folder / "cache"))
    monkeypatch.setenv("UV_CACHE_DIR", str(folder / "uv-cache"))
    monkeypatch.setenv("PIP_FIND_LINKS", str(folder / "index"))
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    return folder / "index"
