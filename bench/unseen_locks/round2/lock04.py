"""Billing: one invoice run per account."""

import hashlib
import math
import random
import time
import uuid

import pymysql

SCHEMA = """CREATE TABLE IF NOT EXISTS billing.runs (
    account CHAR(64) PRIMARY KEY, owner CHAR(32) NOT NULL, expires DATETIME(6) NOT NULL) ENGINE=InnoDB"""
EXPIRE = "DELETE FROM billing.runs WHERE account = %s AND expires <= UTC_TIMESTAMP(6)"
INSERT = "INSERT INTO billing.runs VALUES (%s, %s, UTC_TIMESTAMP(6) + INTERVAL %s MICROSECOND)"
FINISH = "DELETE FROM billing.runs WHERE account = %s AND owner = %s AND expires > UTC_TIMESTAMP(6)"
DEADLOCK = 1213
DISCONNECTED = (2006, 2013)


class InvoiceRunLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]

    def __init__(self, server):
        self.options = {"host": server.host, "port": server.port, "user": "root", "autocommit": True}
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        lock = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self._start(*lock, math.ceil(lease_s * 1e6)):
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.05))
        return lock

    def release(self, lock):
        return self._execute(FINISH, *lock) == 1

    def _start(self, account, owner, lease_us):
        resent = False
        while True:
            try:
                self._execute(EXPIRE, account)
                self._execute(INSERT, account, owner, lease_us)
            except pymysql.IntegrityError:
                # The server can commit an insert just before the connection drops.
                return resent
            except pymysql.OperationalError as error:
                if error.args[0] == DEADLOCK:
                    continue
                if resent or error.args[0] not in DISCONNECTED:
                    raise
                resent = True
            else:
                return True

    def _execute(self, sql, *args):
        if self.conn is None or not self.conn.open:
            conn = pymysql.connect(**self.options, connect_timeout=1, read_timeout=1, write_timeout=1)
            conn.query("CREATE DATABASE IF NOT EXISTS billing")
            conn.query(SCHEMA)
            self.conn = conn
        with self.conn.cursor() as cursor:
            return cursor.execute(sql, args)
