"""diskcache's BoundedSemaphore with two permits, in a cache with default settings. It blocks without a limit."""

import diskcache


class BoundedSemaphore:
    server = "files"
    packages = ["diskcache==5.4.0"]
    promises = {"permits": 2, "lease": "never"}
    unpromised = ["timely", "answers"]
    safe_for = ["threads"]

    def __init__(self, server):
        self.cache = diskcache.Cache(str(server.folder))

    def lock(self, key, lease_s, wait_s):
        return diskcache.BoundedSemaphore(self.cache, key, value=2)
