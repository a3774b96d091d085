"""Inventory: one sync per product. The warehouse ignores updates that carry an older version."""

import hashlib
import math
import random
import time
import uuid

import pymysql

SCHEMA = """CREATE TABLE IF NOT EXISTS inventory.syncs (
    sku CHAR(64) PRIMARY KEY, owner CHAR(32), version BIGINT NOT NULL, expires DATETIME(6) NOT NULL) ENGINE=InnoDB"""
ENSURE = "INSERT INTO inventory.syncs VALUES (%s, NULL, 0, UTC_TIMESTAMP(6)) ON DUPLICATE KEY UPDATE sku = sku"
TAKE = """UPDATE inventory.syncs
    SET owner = %s, version = LAST_INSERT_ID(version + 1), expires = UTC_TIMESTAMP(6) + INTERVAL %s MICROSECOND
    WHERE sku = %s AND (owner IS NULL OR expires <= UTC_TIMESTAMP(6))"""
FREE = "UPDATE inventory.syncs SET owner = NULL WHERE sku = %s AND owner = %s AND expires > UTC_TIMESTAMP(6)"
SWEEP = "DELETE FROM inventory.syncs WHERE owner IS NOT NULL AND expires < UTC_TIMESTAMP(6) - INTERVAL 1 SECOND"
SESSION = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"
SWEEP_EVERY_S = 2


class ProductLock:
    server = "mariadb"
    packages = ["PyMySQL==1.1.2"]
    promises = {"tokens": "per-key"}

    def __init__(self, server):
        self.options = {"host": server.host, "port": server.port, "user": "root", "init_command": SESSION}
        self.conn = None
        self.next_sweep = 0

    def acquire(self, key, lease_s, wait_s):
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        sku, owner = hashlib.sha256(key.encode()).hexdigest(), uuid.uuid4().hex
        self._sweep()
        while True:
            self._execute(ENSURE, sku)
            taken = self._execute(TAKE, owner, math.ceil(lease_s * 1e6), sku)
            if taken.rowcount:
                return {"sku": sku, "owner": owner, "version": taken.lastrowid}
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.05))

    def token(self, lock):
        return lock["version"]

    def release(self, lock):
        return self._execute(FREE, lock["sku"], lock["owner"]).rowcount == 1

    def _sweep(self):
        # Syncs of crashed workers would otherwise stay on the operations page.
        if time.monotonic() >= self.next_sweep:
            self.next_sweep = time.monotonic() + SWEEP_EVERY_S
            self._execute(SWEEP)

    def _execute(self, sql, *args):
        if self.conn is None or not self.conn.open:
            conn = pymysql.connect(**self.options, autocommit=True, connect_timeout=1, read_timeout=1.5)
            conn.query("CREATE DATABASE IF NOT EXISTS inventory")
            conn.query(SCHEMA)
            self.conn = conn
        cursor = self.conn.cursor()
        cursor.execute(sql, args)
        return cursor
