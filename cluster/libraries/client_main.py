"""The entry point of a Python client's process: `python client_main.py FD ROOT FILE MODULE NAME [LOCAL...]`.

It runs in the library's environment, where Fencepost is not installed, so it loads the `runtime` package by its path.
FD is a stream socket for one client, or a packet socket for a fork server. LOCAL names the modules in ROOT that take
precedence over installed ones.
"""

import sys

if __name__ == "__main__" and not getattr(sys.flags, "safe_path", False):
    del sys.path[0]  # the modules beside this script must not hide the library's

import functools
import gc
import importlib
import importlib.machinery
import importlib.util
import os
import socket
from typing import Any

RUNTIME = "_fencepost_runtime"
#: Imports make many objects and little garbage. Collections at the usual rate would add an eighth to a client's start.
IMPORT_GC_THRESHOLD = 100_000


@functools.lru_cache
def _compiled(name: str, file: str) -> Any:
    """Return a file's module spec and code. Forked clients inherit them."""
    spec: Any = importlib.util.spec_from_file_location(name, file)
    # Without the bytecode cache, which would leave a __pycache__ in the user's project.
    return spec, spec.loader.source_to_code(spec.loader.get_data(file), file)


def load_file(name: str, file: str) -> Any:
    spec, code = _compiled(name, file)
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    exec(code, vars(module))
    return module


class LocalFinder:
    """An import hook that finds the modules `names` in `root`."""

    def __init__(self, root: str, *names: str) -> None:
        self._root = root
        self._names = names

    def find_spec(self, name: str, *_: object) -> Any:
        return importlib.machinery.PathFinder.find_spec(name, [self._root]) if name in self._names else None


def load_adapter(root: str, file: str, module: str, name: str, *local: str) -> Any:
    """Import and return the adapter `name`.

    An adapter named redis.py must not hide the library, so its module gets another name and its directory comes last in
    `sys.path`.
    """
    sys.path.append(root)
    sys.meta_path.insert(0, LocalFinder(root, *local))
    return getattr(importlib.import_module(module) if "." in module else load_file(f"{module}_adapter", file), name)


def main(fd: str, *adapter: str) -> None:
    usual = gc.get_threshold()
    gc.set_threshold(IMPORT_GC_THRESHOLD)
    load_file(RUNTIME, os.path.join(os.path.dirname(__file__), "runtime", "__init__.py"))
    call_dispatch, fork_server, call_routing, subreaper, private_network, line_trace = (
        importlib.import_module(f"{RUNTIME}.{name}")
        for name in ("call_dispatch", "fork_server", "call_routing", "subreaper", "private_network", "line_trace")
    )
    request_sites = importlib.import_module(f"{RUNTIME}.request_sites")
    stack_dumps = importlib.import_module(f"{RUNTIME}.stack_dumps")
    file_operations = importlib.import_module(f"{RUNTIME}.file_operations")
    if file_operations.VARIABLE in os.environ:
        file_operations.install()
        importlib.import_module(f"{RUNTIME}.host_name").install()
    channel = socket.socket(fileno=int(fd))
    subreaper.adopt_orphans()
    library = os.environ.get(line_trace.LIBRARY_VARIABLE, "")
    coverage = importlib.import_module(f"{RUNTIME}.line_coverage").LineCoverage(library)
    coverage.before_import()
    if channel.type == socket.SOCK_SEQPACKET:
        # Each client loads the adapter's file again, since that may draw an owner ID at module level.
        channel = fork_server.serve(channel, lambda: load_adapter(*adapter))
        subreaper.adopt_orphans()
        coverage.before_import()
    channel.set_inheritable(False)
    channel.setblocking(True)  # the library may have set a default timeout for sockets
    private_network.enter()
    stack_dumps.install()
    try:
        factory = load_adapter(*adapter)
    except BaseException as error:
        call_routing.send(channel, {"id": 0, "python": sys.version.split()[0], **call_dispatch.raised(error)})
        raise
    gc.freeze()
    if gc.get_threshold()[0] == IMPORT_GC_THRESHOLD:  # otherwise the library has chosen its own
        gc.set_threshold(*usual)
    coverage.start()
    if trace := os.environ.pop(line_trace.VARIABLE, None):
        tracer = line_trace.LineTrace(trace, library, threads=not hasattr(factory, "campaign"))
        file_operations.reporter.mark = tracer.mark_request
        tracer.on_line = coverage.add
        tracer.start()
    elif record := os.environ.pop(request_sites.VARIABLE, None):
        sites = request_sites.RequestSites(record, library)
        file_operations.reporter.mark = sites.mark
        sites.start()
    call_routing.send(channel, {"id": 0, "ok": {}})
    call_routing.Scheduler(channel, factory).run()


if __name__ == "__main__":
    main(*sys.argv[1:])
