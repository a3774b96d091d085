"""Loads the probed code in place of the source. As `sitecustomize`, it also reaches the workers that tests start."""

import builtins
import marshal
import os
from importlib.machinery import SourceFileLoader

_FOLDER = os.environ["MUTANTS_FOLDER"]
#: All processes append the conditions that a mutant would have changed.
LOG = os.path.join(_FOLDER, "changed.log")


class Probe:
    def __init__(self):
        self.mutant = os.environ.get("MUTANT")
        self.logged = set()
        self._open, self._write, self._close = os.open, os.write, os.close  # tests replace these

    def evaluate(self, condition, forced, value):
        if bool(value) is forced:
            return value
        if condition == self.mutant:
            return forced
        if self.mutant is None and condition not in self.logged:
            self.logged.add(condition)
            log = self._open(LOG, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
            self._write(log, f"{condition}\n".encode())
            self._close(log)
        return value


def _get_code(loader, name, original=SourceFileLoader.get_code):
    return _PROBED.get(loader.path) or original(loader, name)


with open(os.path.join(_FOLDER, "probed.marshal"), "rb") as _file:
    _PROBED = marshal.loads(_file.read())
PROBE = Probe()
builtins.__probe__ = PROBE.evaluate
SourceFileLoader.get_code = _get_code
