"""One lock server, which stores its table in the directory DATA before it answers. STORE says how."""

import ctypes
import json
import mmap
import os
import struct
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

STORE, TABLE, LIBC = os.environ["STORE"], Path(os.environ["DATA"], "locks"), ctypes.CDLL(None)
SETUP, SUBMIT, WAIT = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[os.uname().machine]

TABLE.parent.mkdir(parents=True, exist_ok=True)
if not TABLE.exists():
    TABLE.write_bytes(b"{}".ljust(4096))
    os.fsync(os.open(TABLE, os.O_RDONLY))
owners = json.loads(TABLE.read_bytes())
file = os.open(TABLE, os.O_RDWR | (os.O_DIRECT | os.O_DSYNC) * (STORE == "queued"))
page, context = mmap.mmap(-1, 4096), ctypes.c_ulong()


def store():
    page[:] = json.dumps(owners).encode().ljust(4096)
    if STORE == "queued":
        address = ctypes.addressof(ctypes.c_char.from_buffer(page))
        request = ctypes.c_char_p(struct.pack("16xH2xIQQ24x", 1, file, address, 4096))
        one = ctypes.c_long(1)
        assert context or LIBC.syscall(SETUP, 1, ctypes.byref(context)) == 0
        assert LIBC.syscall(SUBMIT, context, one, ctypes.byref(request)) == 1
        assert LIBC.syscall(WAIT, context, one, one, (ctypes.c_int64 * 4)(), None) == 1
    else:
        os.pwrite(file, page, 0)
    if STORE == "syncfs":
        LIBC.syncfs(file)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        key, owner, lease = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if allowed := owners.get(key) in (None, owner):
            owners[key] = owner if lease else None
            store()
        Path("/logs/latest").write_text(owner)
        self.send_response(200 if allowed else 409)
        self.end_headers()


HTTPServer(("", 8080), Handler).serve_forever()
