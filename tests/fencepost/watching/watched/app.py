"""A web service that writes invoices, one at a time over all of its processes."""

import os

import redis

import fencepost

client = redis.Redis("127.0.0.1", int(os.environ["REDIS_PORT"]))


def billing(lease_s=3600):
    lock = client.lock("billing", timeout=lease_s, sleep=0.005)
    return fencepost.watch(lock, key="billing", lease_s=lease_s)


def app(_, start_response):
    with billing():
        number = int(client.get("invoices") or 0) + 1
        client.set("invoices", number)
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [f"invoice {number}\n".encode()]
