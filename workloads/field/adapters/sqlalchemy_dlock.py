"""sqlalchemy-dlock's lock on PostgreSQL. Each lock has its own connection and ends with it."""

from _access import postgresql_url
from sqlalchemy import create_engine
from sqlalchemy_dlock import create_sadlock


class SqlalchemyDlock:
    server = "postgresql"
    packages = ["sqlalchemy-dlock==0.9.0", "sqlalchemy==2.0.51", "psycopg[binary]==3.3.10"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        self.engine = create_engine(postgresql_url(server))

    def acquire(self, key, lease_s, wait_s):
        lock = create_sadlock(self.engine.connect(), key)
        if lock.acquire(block=wait_s > 0, timeout=wait_s):
            return lock
        lock.connection_or_session.close()
        return None

    def release(self, lock):
        lock.release()
        lock.connection_or_session.close()

    def held(self, lock):
        return lock.locked
