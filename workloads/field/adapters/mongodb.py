"""A MongoDB document that PyMongo updates with majority writes. The primary's clock ends the lease."""

import time
import uuid

import pymongo
from _access import mongodb_options


class MongoLock:
    server = "mongodb"
    packages = ["pymongo==4.20.3"]
    promises = {"survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        nodes = [f"{node.host}:{node.port}" for node in server.nodes]
        with mongodb_options(server) as access:
            client = pymongo.MongoClient(
                nodes, directConnection=len(nodes) == 1, w="majority", timeoutMS=3000, **access
            )
        self.locks = client[server.database or "fencepost"].locks

    def acquire(self, key, lease_s, wait_s):
        owner, end = uuid.uuid4().hex, time.monotonic() + wait_s
        taken = {"_id": key, "owner": owner, "until": {"$add": ["$$NOW", lease_s * 1000]}}
        update = [{"$replaceWith": {"$cond": [{"$lt": ["$until", "$$NOW"]}, taken, "$$ROOT"]}}]
        while self.locks.find_one_and_update({"_id": key}, update, upsert=True, return_document=True)["owner"] != owner:
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return {"_id": key, "owner": owner}

    def release(self, lock):
        return self.locks.delete_one({**lock, "$expr": {"$gte": ["$until", "$$NOW"]}}).deleted_count == 1
