# ruff: noqa: RUF012
import time
import uuid

import psycopg2

LATER = "clock_timestamp() + %(s)s * interval '1 second'"
TAKE = f"""INSERT INTO leases VALUES (%(key)s, {LATER}, %(owner)s) ON CONFLICT (name)
           DO UPDATE SET expires = {LATER}, owner = %(owner)s WHERE leases.expires <= clock_timestamp()"""


class PatroniLease:
    """A lease row on the primary's clock, reached through HAProxy."""

    compose = {"file": "compose.yaml", "services": ["pg1", "pg2", "pg3"], "port": 5432}
    leader = {"http": "/primary", "port": 8008}
    packages = ["psycopg2-binary==2.9.10"]

    def __init__(self, server):
        self.db = None

    def changed(self, sql, lock):
        try:
            if self.db is None:
                self.db = psycopg2.connect(
                    host="haproxy",
                    port=5000,
                    user="postgres",
                    sslmode="disable",
                    gssencmode="disable",
                    connect_timeout=5,
                )
                self.db.autocommit = True
            with self.db.cursor() as cursor:
                cursor.execute(sql, lock)
                return cursor.rowcount == 1
        except psycopg2.Error:
            self.db = None
            raise

    def acquire(self, key, lease_s, wait_s):
        lock = {"key": key, "owner": uuid.uuid4().hex, "s": lease_s}
        end = time.monotonic() + wait_s
        while not self.changed(TAKE, lock):
            if wait_s >= 0 and time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return lock

    def extend(self, lock, until):
        mine = "name = %(key)s AND owner = %(owner)s AND expires > clock_timestamp()"
        return self.changed(f"UPDATE leases SET expires = {until} WHERE {mine}", lock)

    def renew(self, lock):
        return self.extend(lock, LATER)

    def release(self, lock):
        return self.extend(lock, "clock_timestamp()")
