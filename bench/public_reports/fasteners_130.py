"""fasteners' InterProcessLock as a context manager, as in its README.

Report: https://github.com/harlowja/fasteners/issues/130
"""

import fasteners


class Fasteners:
    server = "files"
    packages = ["fasteners==0.20"]
    promises = {"lease": "session"}
    unpromised = ["answers", "timely", "second-release"]  # `with` waits without a limit.

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return fasteners.InterProcessLock(f"{self.folder}/{key}.lock")
