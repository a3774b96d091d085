"""Schema migrations: one runner per database. The runner calls `held` before each step."""

import contextlib
import hashlib
import math
import time

import pymysql

SLICE_S = 0.25  # Shorter than the read timeout.


class MigrationLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    promises = {"lease": "session", "survives": []}
    safe_for = ["threads"]

    def __init__(self, server):
        self.options = {"host": server.host, "port": server.port, "user": "root", "autocommit": True}

    def acquire(self, key, lease_s, wait_s):
        name = "migrate:" + hashlib.sha256(key.encode()).hexdigest()[:48]
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        with contextlib.ExitStack() as cleanup:
            conn = pymysql.connect(**self.options, connect_timeout=1, read_timeout=1.5, write_timeout=1.5)
            cleanup.callback(close, conn)
            while True:
                slice_s = min(SLICE_S, max(0, deadline - time.monotonic()))
                if scalar(conn, "SELECT GET_LOCK(%s, %s)", name, slice_s) == 1:
                    cleanup.pop_all()
                    return conn, name
                if time.monotonic() >= deadline:
                    return None

    def held(self, lock):
        conn, _ = lock
        # A named lock lasts as long as its connection.
        if not conn.open:
            return False
        try:
            conn.ping()
        except pymysql.Error:
            return False
        return True

    def release(self, lock):
        conn, name = lock
        try:
            return conn.open and scalar(conn, "SELECT RELEASE_LOCK(%s)", name) == 1
        finally:
            close(conn)


def scalar(conn, sql, *args):
    with conn.cursor() as cursor:
        cursor.execute(sql, args)
        return cursor.fetchone()[0]


def close(conn):
    with contextlib.suppress(pymysql.Error):
        conn.close()
