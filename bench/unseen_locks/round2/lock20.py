"""Email campaigns: one sender per campaign. The table is small and sees an update for each batch."""

import hashlib
import math
import random
import time
import uuid

import psycopg

SCHEMA = """
SELECT pg_advisory_xact_lock(7020);
CREATE UNLOGGED TABLE IF NOT EXISTS senders (
    campaign text PRIMARY KEY, owner uuid NOT NULL, expires timestamptz NOT NULL
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0.01)
"""
UNTIL = "clock_timestamp() + make_interval(secs => %(lease)s)"
OURS = "campaign = %(campaign)s AND owner = %(owner)s AND expires > clock_timestamp()"
CLAIM = f"""
INSERT INTO senders AS s VALUES (%(campaign)s, %(owner)s, {UNTIL})
ON CONFLICT (campaign) DO UPDATE SET owner = excluded.owner, expires = {UNTIL} WHERE s.expires <= clock_timestamp()
"""


class CampaignLock:
    server = "postgresql"
    packages = ["psycopg[binary]==3.2.10"]
    promises = {"lease": "ends", "survives": ["restart"]}

    def __init__(self, server):
        self.dsn = f"host={server.host} port={server.port} user=postgres connect_timeout=2 tcp_user_timeout=2000"
        self.conn = None

    def acquire(self, key, lease_s, wait_s):
        lock = {"campaign": hashlib.sha256(key.encode()).hexdigest(), "owner": uuid.uuid4(), "lease": lease_s}
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self._changes(CLAIM, lock):
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.05))
        return lock

    def renew(self, lock):
        return self._changes(f"UPDATE senders SET expires = {UNTIL} WHERE {OURS}", lock)

    def release(self, lock):
        return self._changes(f"DELETE FROM senders WHERE {OURS}", lock)

    def _changes(self, sql, lock):
        if self.conn is None or self.conn.closed:
            conn = psycopg.connect(self.dsn, autocommit=True, options="-c statement_timeout=2000")
            conn.execute(SCHEMA)
            self.conn = conn
        return self.conn.execute(sql, lock).rowcount == 1
