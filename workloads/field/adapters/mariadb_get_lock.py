"""MariaDB's GET_LOCK. Each lock has its own connection and ends with it."""

import pymysql
from _access import tls_context


class GetLock:
    server = "mariadb"
    packages = ["pymysql==1.2.4"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        self.where = {"host": server.host, "port": server.port, "ssl": tls_context(server)}
        self.where.update(user=server.user or "root", password=server.password or "", ssl_disabled=not server.tls)

    def acquire(self, key, lease_s, wait_s):
        cursor = pymysql.connect(**self.where).cursor()
        cursor.execute("SELECT GET_LOCK(%s, %s)", [key, wait_s])
        if cursor.fetchone()[0]:
            return cursor, key
        cursor.connection.close()
        return None

    def release(self, lock):
        cursor, key = lock
        with cursor.connection:
            cursor.execute("SELECT RELEASE_LOCK(%s)", [key])
            return cursor.fetchone()[0] == 1

    def held(self, lock):
        cursor, key = lock
        cursor.execute("SELECT IS_USED_LOCK(%s) = CONNECTION_ID()", [key])
        return cursor.fetchone()[0] == 1
