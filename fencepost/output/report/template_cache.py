"""Caches compiled templates on disk, because compiling takes ten times as long as rendering a short report."""

from __future__ import annotations

import contextlib
import sys
from pathlib import Path

import jinja2
from jinja2.bccache import Bucket

CACHE_DIRECTORY = Path(__file__).parents[2] / "templates" / "__pycache__"


class TemplateCache(jinja2.FileSystemBytecodeCache):
    """A bytecode cache that ignores I/O errors. Jinja recompiles a template when it changes."""

    def __init__(self, folder: Path = CACHE_DIRECTORY) -> None:
        super().__init__(str(folder), f"%s.jinja-{jinja2.__version__}")

    def load_bytecode(self, bucket: Bucket) -> None:
        with contextlib.suppress(OSError, EOFError):
            super().load_bytecode(bucket)

    def dump_bytecode(self, bucket: Bucket) -> None:
        if not sys.dont_write_bytecode:
            with contextlib.suppress(OSError):
                Path(self.directory).mkdir(exist_ok=True)
                super().dump_bytecode(bucket)
