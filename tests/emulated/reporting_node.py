"""A node that reports what it sees of its clocks, CPU, memory and disk. Its arguments are a host, a port and a file."""

import ctypes
import errno
import os
import socketserver
import sys
import time

REALTIME_COARSE = 5


def clocks():
    libc, value = ctypes.CDLL(None), (ctypes.c_long * 2)()
    libc.gettimeofday(value, None)
    walls = time.time(), time.clock_gettime(REALTIME_COARSE), value[0] + value[1] / 1e6, libc.time(None)
    return " ".join(map(str, (*walls, time.monotonic())))


def speed(clock, amount_s, pause_s=0.0):
    """Return how fast a clock advances by `amount_s`, relative to the monotonic one."""
    began, first = time.monotonic(), clock()
    while clock() - first < amount_s:
        if pause_s:
            time.sleep(pause_s)
    return (clock() - first) / (time.monotonic() - began)


def serve(host, port, path):
    file, kept = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_APPEND), []
    requests = {
        "ping": lambda: "pong",
        "clocks": clocks,
        "rate": lambda: speed(time.time, 0.5, 0.1),
        "burn": lambda: speed(time.process_time, 0.2),
        "allocate": lambda: kept.append(b"x" * 2**25) or "ok",
        "write": lambda: os.write(file, b"x"),
        "sync": lambda: os.fsync(file) or "ok",
        "size": lambda: os.fstat(file).st_size,
    }

    class Handler(socketserver.StreamRequestHandler):
        timeout = 2  # a partition can leave a connection half open

        def handle(self):
            for line in self.rfile:
                try:
                    reply = requests[line.decode().strip()]()
                except OSError as problem:
                    reply = errno.errorcode[problem.errno]
                except MemoryError:
                    os._exit(1)
                self.wfile.write(f"{reply}\n".encode())

    socketserver.TCPServer.allow_reuse_address = True
    socketserver.TCPServer((host, int(port)), Handler).serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
