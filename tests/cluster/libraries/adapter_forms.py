"""One adapter of each form. They log what happens to them, and their keys select a behaviour."""

import asyncio
import contextlib
import os
import threading
import time
import uuid

OWNER = uuid.uuid4().int >> 80
refused = TimeoutError


class Base:
    refused = TimeoutError

    def __init__(self, server):
        pass


class Identifies(Base):
    """Its token is the value that the key names."""

    def __init__(self, server):
        self.both = threading.Barrier(2)

    def acquire(self, key, lease_s, wait_s):
        if key == "together":
            self.both.wait()
        return key

    def release(self, lock):
        pass

    def token(self, key):
        return {"thread": threading.get_ident(), "child": os.getpid(), "instance": id(self)}.get(key, OWNER)


@contextlib.contextmanager
def section(server, key, lease_s, wait_s):  # noqa: ARG001
    if key == "busy":
        raise TimeoutError
    try:
        yield key != "false"
    except Exception as error:
        print("left by", type(error).__name__)
        raise
    print("left", key)


class Sync(Base):
    def lock(self, key, lease_s, wait_s):
        return section(None, key, lease_s, wait_s)


class FailsInside(Sync):
    def failing_body(self, lock):
        raise ZeroDivisionError


class FailsBeforeRelease(Identifies):
    def failing_body(self, lock):
        print("left by ZeroDivisionError")
        raise ZeroDivisionError


class Async(Base):
    @contextlib.asynccontextmanager
    async def lock(self, key, lease_s, wait_s):
        task = asyncio.current_task()
        print("entering", key)
        await asyncio.sleep(3600 if key == "blocks" else 0.001)
        with section(None, key, lease_s, wait_s) as acquired:
            yield acquired
        assert asyncio.current_task() is task


class ReturnsAsync(Base):
    def lock(self, *arguments):
        return Async(None).lock(*arguments)


class Objects(Base):
    def lock(self, key, lease_s, wait_s):
        return threading.RLock()

    def token(self, lock):
        return id(lock)


class Blocking(Base):
    def campaign(self, key, lease_s, started, stopped):
        if key == "raises":
            raise LookupError("no such lease")
        if key == "abandoned":
            time.sleep(lease_s)
        if key != "busy":
            started()
        if key == "crashes":
            raise ValueError("not JSON")
        if key == "deposed":
            stopped()
        time.sleep(3600)


class Resigns(Blocking):
    def __init__(self, server):
        self.lock = object  # an attribute does not make it an adapter with `lock`

    def resign(self, key):
        pass


class AsyncElection(Base):
    async def campaign(self, *arguments):
        await asyncio.to_thread(Blocking(None).campaign, *arguments)
