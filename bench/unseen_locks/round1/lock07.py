"""Let many clients read a catalog, or one client rewrite it."""

import hashlib
import math
import time
import uuid

import pymysql

SETUP = [
    "SET SESSION idle_transaction_timeout = 2",
    "CREATE DATABASE IF NOT EXISTS catalog",
    "USE catalog",
    "CREATE TABLE IF NOT EXISTS resources (id SERIAL PRIMARY KEY, name CHAR(64) UNIQUE)",
    """CREATE TABLE IF NOT EXISTS holders (
        owner CHAR(32) PRIMARY KEY, resource BIGINT, writes BOOL, expires DATETIME(6)
    )""",
]
CONFLICTS = "SELECT 1 FROM holders WHERE resource = %s AND (writes OR %s) AND expires > UTC_TIMESTAMP(6)"
GRANT = "INSERT INTO holders VALUES (%s, %s, %s, UTC_TIMESTAMP(6) + INTERVAL %s MICROSECOND)"
RELEASE = "DELETE FROM holders WHERE owner = %s RETURNING expires > UTC_TIMESTAMP(6)"


class CatalogLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    expected = pymysql.OperationalError
    promises = {"lease": "ends", "shared": True}

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port, "user": "root"}
        self.conn = None

    def acquire(self, key, lease_s, wait_s, writes=True):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        if not self.query("SELECT id FROM resources WHERE name = %s", name):
            self.query("INSERT IGNORE INTO resources (name) VALUES (%s)", name)
        while not self.attempt(name, owner, writes, lease_s):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return owner

    def acquire_shared(self, key, lease_s, wait_s):
        return self.acquire(key, lease_s, wait_s, writes=False)

    def attempt(self, name, owner, writes, lease_s):
        self.query("BEGIN")
        (resource,) = self.query("SELECT id FROM resources WHERE name = %s", name)
        self.query("SELECT id FROM resources WHERE id = %s FOR UPDATE", resource)
        free = not self.query(CONFLICTS, resource, writes)
        if free:
            self.query(GRANT, owner, resource, writes, math.ceil(lease_s * 1e6))
        self.query("COMMIT")
        return free

    def release(self, owner):
        return self.query(RELEASE, owner) == (1,)

    def query(self, sql, *params):
        try:
            if self.conn is None:
                self.conn = pymysql.connect(
                    **self.address, autocommit=True, connect_timeout=1, read_timeout=1, write_timeout=1
                )
                for statement in SETUP:
                    self.conn.cursor().execute(statement)
            with self.conn.cursor() as cursor:
                cursor.execute(sql, params)
                return cursor.fetchone()
        except pymysql.Error:
            if self.conn is not None and self.conn.open:
                self.conn.close()
            self.conn = None
            raise
