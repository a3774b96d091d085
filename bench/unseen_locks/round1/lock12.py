"""Lock a warehouse order while a picker's changes are applied."""

import hashlib
import math
import time
import uuid

import pymysql

SCHEMA = [
    "CREATE DATABASE IF NOT EXISTS warehouse",
    """CREATE TABLE IF NOT EXISTS warehouse.order_locks (
        name CHAR(64) PRIMARY KEY,
        owner CHAR(32) NOT NULL,
        expires DATETIME NOT NULL
    ) ENGINE = InnoDB""",
]
TAKE = """
INSERT INTO warehouse.order_locks VALUES (%s, %s, UTC_TIMESTAMP(6) + INTERVAL %s MICROSECOND)
ON DUPLICATE KEY UPDATE
    owner = IF(expires < UTC_TIMESTAMP(6), VALUES(owner), owner),
    expires = IF(expires < UTC_TIMESTAMP(6), VALUES(expires), expires)
"""
RELEASE = """
UPDATE warehouse.order_locks SET owner = '', expires = '2000-01-01' WHERE name = %s AND owner = %s
"""


class OrderLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    expected = pymysql.OperationalError
    promises = {"lease": "ends"}

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port, "user": "root"}
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self.execute(TAKE, (name, owner, math.ceil(lease_s * 1e6))):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return name, owner

    def release(self, lock):
        return self.execute(RELEASE, lock) == 1

    def execute(self, sql, params=None):
        """Run one statement and return the number of changed rows."""
        try:
            if self.conn is None:
                self.conn = pymysql.connect(
                    **self.address, autocommit=True, connect_timeout=1, read_timeout=1, write_timeout=1
                )
                for statement in SCHEMA:
                    self.conn.cursor().execute(statement)
            return self.conn.cursor().execute(sql, params)
        except pymysql.Error:
            self.conn = None
            raise
