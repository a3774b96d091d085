"""The store's layout: `store/<scenario>/<time>/`, and `store/latest`, which points to the user's last run."""

from __future__ import annotations

import contextlib
import logging
import os
import re
import sys
import unicodedata
from collections.abc import Iterator
from contextvars import ContextVar
from datetime import UTC, datetime
from pathlib import Path

from cluster import public_names
from cluster.redaction import MaskingFormatter
from fencepost.basics import audit_folder
from fencepost.basics.atomic_files import unwritable
from fencepost.basics.run_folder import RunFolder

LOG_FORMAT = "%(asctime)s.%(msecs)03d %(levelname)-7s %(name)s: %(message)s"

#: Run directories are named after their start time (UTC).
STAMP = "%Y-%m-%dT%H-%M-%SZ"

#: The prefixes of the directories that a killed reduction or filing leaves in a store, a run or a test.
SCRATCH = (".trials-", ".filing-")
#: File systems allow 255.
NAME_BYTES_MAX = 240

logger = logging.getLogger(__name__)
_moves_latest = ContextVar("moves_latest", default=True)


class StoreError(Exception):
    """The store cannot be written; the message says why."""


def create(store: Path, scenario: str, now: datetime | None = None, *, link: bool = True) -> RunFolder:
    """Create the directory of a new run and, with `link`, point `store/latest` to it.

    Two runs that begin in the same second get different directories. Raises StoreError.
    """
    stamp = (now or datetime.now(UTC)).strftime(STAMP)
    parent = store / folder_name(scenario)
    public_names.add(parent.absolute())
    try:
        ensure(store)
        parent.mkdir(exist_ok=True)
        path = _fresh(parent, stamp)
    except OSError as error:
        raise StoreError(f"cannot create a run directory in {store}: {error.strerror or error}") from error
    if link and _moves_latest.get():
        _point(store / "latest", path)
    return RunFolder(path)


@contextlib.contextmanager
def keeping_latest() -> Iterator[None]:
    """Leave `store/latest` alone in the block, whose runs are Fencepost's own checks. Scripts read that link."""
    token = _moves_latest.set(False)
    try:
        yield
    finally:
        _moves_latest.reset(token)


def ensure(store: Path) -> None:
    """Create the store if it is missing, and make Git ignore it. Raises OSError.

    An existing directory may hold the user's own files, so it is left as it is.
    """
    audit_folder.expect_outside(store)
    with contextlib.suppress(FileExistsError):
        store.mkdir(parents=True)
        (store / ".gitignore").write_text("# Created by Fencepost.\n*\n", "utf-8")


def folder_name(scenario: str) -> str:
    """Return a scenario's name as a path component. Letters and digits of any script stay; the rest become dashes."""
    plain = unicodedata.normalize("NFC", scenario)
    try:
        os.fsencode(plain)
    except UnicodeEncodeError:  # a locale that knows ASCII only
        plain = plain.encode("ascii", "replace").decode()
    kept = "".join(c if c in "._-" or unicodedata.category(c)[0] in "LMN" else " " for c in plain)
    name = re.sub(" +", "-", kept).strip("-.")[:100].encode()[:NAME_BYTES_MAX].decode(errors="ignore")
    # "latest" is the link's own name.
    return f"{name}-scenario" if name == "latest" else name or "scenario"


def _fresh(parent: Path, stamp: str) -> Path:
    # A name that gc has freed must not be used again: findings would take a new suite run for the deleted one.
    suffixes = (path.name.rpartition("-")[2] for path in parent.glob(f"{stamp}-*"))
    attempt = max((int(suffix) for suffix in suffixes if suffix.isdecimal()), default=1)
    while True:
        path = parent / (stamp if attempt == 1 else f"{stamp}-{attempt}")
        try:
            path.mkdir()
        except FileExistsError:
            attempt += 1
        else:
            return path


def _point(link: Path, target: Path) -> None:
    """Replace the link atomically, so that no reader finds it missing. A failure is only logged."""
    relative = os.path.relpath(target, link.parent)
    temporary = link.with_name(f".latest-{os.getpid()}-{target.name}")
    try:
        temporary.symlink_to(relative, target_is_directory=True)
        temporary.replace(link)
    except OSError as error:
        logger.warning("the link %s could not be pointed at this run: %s", link, error)
        with contextlib.suppress(OSError):
            temporary.unlink()


class _LogFile(logging.FileHandler):
    """A log file that reports a write error once, because on a full disk every record fails."""

    _reported = False

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802
        problem = sys.exception()
        if not isinstance(problem, OSError):
            super().handleError(record)
        elif not self._reported:
            self._reported = True
            print(f"fencepost: {unwritable(Path(self.baseFilename), problem)}; the log has gaps", file=sys.stderr)


@contextlib.contextmanager
def logging_to(path: Path, level: int = logging.DEBUG) -> Iterator[None]:
    """Write all log records to `path`, the run's harness.log, while the block runs."""
    handler = _LogFile(path, encoding="utf-8", errors="backslashreplace")
    handler.setFormatter(MaskingFormatter(LOG_FORMAT, datefmt="%Y-%m-%dT%H:%M:%S"))
    root = logging.getLogger()
    before = root.level
    root.addHandler(handler)
    root.setLevel(level)
    try:
        yield
    finally:
        root.removeHandler(handler)
        root.setLevel(before)
        with contextlib.suppress(OSError):  # flushing fails on a full disk
            handler.close()
