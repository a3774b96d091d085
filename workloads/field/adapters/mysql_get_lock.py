"""MySQL's GET_LOCK through Connector/Python. Each lock has its own connection, and ends with it."""

import math

import mysql.connector
from _access import mysql_options


class GetLock:
    server = "mysql"
    packages = ["mysql-connector-python==26.10.0"]
    promises = {"lease": "session", "survives": []}
    unpromised = ["timely"]  # MySQL waits for whole seconds

    def __init__(self, server):
        self.options = mysql_options(server)

    def acquire(self, key, lease_s, wait_s):
        connection = mysql.connector.connect(**self.options)
        cursor = connection.cursor()
        cursor.execute("SELECT GET_LOCK(%s, %s)", [key, math.ceil(wait_s)])
        if cursor.fetchall() == [(1,)]:
            return connection, key
        connection.close()
        return None

    def release(self, lock):
        connection, key = lock
        with connection, connection.cursor() as cursor:
            cursor.execute("SELECT RELEASE_LOCK(%s)", [key])
            return cursor.fetchall() == [(1,)]
