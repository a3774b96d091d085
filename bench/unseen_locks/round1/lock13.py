"""Allow two exports per customer at once. Each permit is a row."""

import hashlib
import math
import time
import uuid

import pymysql

PERMITS = 2

SCHEMA = [
    "CREATE DATABASE IF NOT EXISTS exports",
    """CREATE TABLE IF NOT EXISTS exports.slots (
        name CHAR(64),
        slot INT,
        owner CHAR(32),
        expires DATETIME(6),
        PRIMARY KEY (name, slot)
    ) ENGINE = InnoDB""",
]
SEED = "INSERT IGNORE INTO exports.slots (name, slot) VALUES (%s, %s)"
TAKE = """
UPDATE exports.slots SET owner = %s, expires = UTC_TIMESTAMP(6) + INTERVAL %s MICROSECOND
WHERE name = %s AND (owner IS NULL OR expires < UTC_TIMESTAMP(6))
ORDER BY slot LIMIT 1
"""
RELEASE = "UPDATE exports.slots SET owner = NULL WHERE name = %s AND owner = %s AND expires > UTC_TIMESTAMP(6)"


class ExportSemaphore:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    expected = pymysql.OperationalError
    promises = {"lease": "ends", "permits": 2}

    def __init__(self, server):
        self.address = {"host": server.host, "port": server.port, "user": "root"}
        self.conn = None
        self.seeded = set()

    def acquire(self, key, lease_s, wait_s):
        name, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        if name not in self.seeded:
            for slot in range(PERMITS):
                self.execute(SEED, (name, slot))
            self.seeded.add(name)
        while not self.execute(TAKE, (owner, math.ceil(lease_s * 1e6), name)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.03))
        return name, owner

    def release(self, permit):
        return self.execute(RELEASE, permit) == 1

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
            self.seeded.clear()
            raise
