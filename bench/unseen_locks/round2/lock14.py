"""Bulk imports: at most two run at once for each tenant."""

import hashlib
import math
import random
import time
import uuid

import pymysql

SLOTS = 2
SESSION = "SET time_zone = '+00:00', tx_isolation = 'REPEATABLE-READ'"
SCHEMA = """CREATE TABLE IF NOT EXISTS imports.slots (
    tenant CHAR(64), slot INT, owner CHAR(32), expires DATETIME(6), PRIMARY KEY (tenant, slot)) ENGINE=InnoDB"""
SEED = "INSERT INTO imports.slots (tenant, slot) VALUES (%s, %s) ON DUPLICATE KEY UPDATE slot = slot"
TAKE = """UPDATE imports.slots SET owner = %s, expires = SYSDATE(6) + INTERVAL %s MICROSECOND
    WHERE tenant = %s AND (owner IS NULL OR expires <= SYSDATE(6)) ORDER BY slot LIMIT 1"""
FREE = "UPDATE imports.slots SET owner = NULL WHERE tenant = %s AND owner = %s AND expires > SYSDATE(6)"
DEADLOCK = 1213


class ImportSlots:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    promises = {"permits": 2}

    def __init__(self, server):
        self.options = {"host": server.host, "port": server.port, "user": "root", "init_command": SESSION}
        self.conn = None
        self.seeded = set()

    def acquire(self, key, lease_s, wait_s):
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        tenant, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        while True:
            if self._execute(TAKE, owner, math.ceil(lease_s * 1e6), tenant):
                return tenant, owner
            if tenant not in self.seeded:
                for slot in range(SLOTS):
                    self._execute(SEED, tenant, slot)
                self.seeded.add(tenant)
                continue
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.05)))

    def release(self, permit):
        return self._execute(FREE, *permit) == 1

    def _execute(self, sql, *args):
        while True:
            try:
                with self._db().cursor() as cursor:
                    return cursor.execute(sql, args)
            except pymysql.OperationalError as error:
                # InnoDB has rolled a deadlock's victim back.
                if error.args[0] != DEADLOCK:
                    raise

    def _db(self):
        if self.conn is None or not self.conn.open:
            timeouts = {"connect_timeout": 1, "read_timeout": 1.5, "write_timeout": 1.5}
            conn = pymysql.connect(**self.options, **timeouts, autocommit=True)
            conn.query("CREATE DATABASE IF NOT EXISTS imports")
            conn.query(SCHEMA)
            self.conn = conn
            self.seeded.clear()
        return self.conn
