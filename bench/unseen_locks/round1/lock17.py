"""Lock a mailbox with MariaDB's named locks, from any thread of the sync service."""

import hashlib
import math
import threading
import time
from types import SimpleNamespace

import pymysql


class MailboxLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    expected = pymysql.OperationalError
    promises = {"lease": "session", "survives": []}
    safe_for = ["threads"]

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port, "user": "root"}
        self.conn = None
        self.guard = threading.Lock()

    def acquire(self, key, lease_s, wait_s):
        name = hashlib.sha256(key.encode()).hexdigest()
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            conn = self.connection()
            if self.scalar(conn, "SELECT GET_LOCK(%s, 0)", name) == 1:
                return SimpleNamespace(conn=conn, name=name, released=False)
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))

    def held(self, lock):
        if lock.released or not lock.conn.open:
            return False
        return self.scalar(lock.conn, "SELECT IS_USED_LOCK(%s) = CONNECTION_ID()", lock.name) == 1

    def release(self, lock):
        if lock.released or not lock.conn.open:
            return False
        lock.released = True
        return self.scalar(lock.conn, "SELECT RELEASE_LOCK(%s)", lock.name) == 1

    def connection(self):
        with self.guard:
            if self.conn is None or not self.conn.open:
                self.conn = pymysql.connect(
                    **self.address, autocommit=True, connect_timeout=1, read_timeout=1, write_timeout=1
                )
            return self.conn

    def scalar(self, conn, sql, *params):
        with self.guard, conn.cursor() as cursor:
            cursor.execute(sql, params)
            return cursor.fetchone()[0]
