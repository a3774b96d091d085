"""highlander's decorator, which skips a function that another process is running.

The library has no other interface, so a greenlet suspends the decorated function while the lock is held.
"""

import greenlet
from highlander import PidFileExistsError, one


class Highlander:
    server = "files"
    packages = ["highlander-one==0.1.1", "funcy==2.1", "psutil==7.2.2", "greenlet==3.1.1"]
    promises = {"lease": "session"}
    unpromised = ["timely", "answers", "second-release"]
    refused = PidFileExistsError

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        @one(f"{self.folder}/{key}.pid")
        def job():
            greenlet.getcurrent().parent.switch()

        running = greenlet.greenlet(job)
        running.switch()
        return None if running.dead else running

    def release(self, running):
        running.switch()
