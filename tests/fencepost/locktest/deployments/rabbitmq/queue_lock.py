# ruff: noqa: RUF012
import threading
import time
from types import SimpleNamespace

import pika


class QueueLock:
    """The client that declared the exclusive queue holds the lock, until its connection ends."""

    compose = "compose.yaml"
    packages = ["pika==1.3.2"]
    promises = {"lease": "session", "session_timeout_s": 10, "expiry_factor": 2}

    def __init__(self, server):
        self.where = pika.ConnectionParameters(server.host, server.port, heartbeat=5, socket_timeout=5, stack_timeout=5)

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        connection = pika.BlockingConnection(self.where)
        while True:
            channel = connection.channel()
            try:
                channel.queue_declare(key, exclusive=True)
                break
            except pika.exceptions.ChannelClosedByBroker as error:
                if error.reply_code != 405:
                    connection.close()
                    raise
            if wait_s >= 0 and time.monotonic() >= end:
                connection.close()
                return None
            connection.sleep(0.1)
        lock = SimpleNamespace(key=key, connection=connection, channel=channel, turn=threading.Lock())
        threading.Thread(target=self.beat, args=(lock,), daemon=True).start()
        return lock

    def beat(self, lock):
        while self.held(lock):
            time.sleep(0.5)

    def held(self, lock):
        with lock.turn:
            try:
                if lock.connection.is_open:
                    lock.connection.process_data_events()
            except pika.exceptions.AMQPError:
                return False
            return lock.connection.is_open

    def release(self, lock):
        if not self.held(lock):
            return False
        with lock.turn:
            try:
                lock.channel.queue_delete(lock.key)
            finally:
                if lock.connection.is_open:
                    lock.connection.close()
        return True
