"""An adapter whose keys say what it does: a library that does to its process whatever a library can."""

import _thread
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path


class Misbehaving:
    server = "redis"
    certain = (KeyError,)

    def __init__(self, server):
        self.server = server
        self.home = Path(os.environ["FENCEPOST_FOLDER"])

    def acquire(self, key, lease_s, wait_s):
        getattr(self, key.partition(":")[0])()
        return key

    def release(self, lock):
        if lock == "behaves:not-mine":
            raise KeyError(lock)
        return lock != "behaves:lost"

    def held(self, lock):
        return lock != "behaves:lost"

    def behaves(self):
        pass

    def tells(self):
        raise LookupError(f"{self.server.client} of {self.server.clients}, {self.server.lease_s} s")

    def refuses(self):
        raise LookupError("somebody else")

    def certainly_fails(self):
        raise KeyError("nothing happened")

    def leaves(self):
        sys.exit(3)

    def crashes(self):
        os.abort()

    def hangs(self):
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        time.sleep(3600)

    def interrupts(self):
        """When the main thread waits for its next call, as portalocker tells of a lost lock."""

        def interrupt():
            while sys._current_frames()[threading.main_thread().ident].f_code.co_name not in (
                "calls",
                "_serve_serially",
            ):
                time.sleep(0.01)
            _thread.interrupt_main()
            (self.home / "interrupted").touch()

        signal.signal(signal.SIGINT, signal.default_int_handler)
        sys.setswitchinterval(60)  # the main thread gives way where it waits, and nowhere else
        threading.Thread(target=interrupt).start()

    def prints(self):
        print('{"id": 1, "ok": {}}')
        os.write(1, b"x" * 1_000_000 + b"\n")

    def starts_a_daemon(self):
        """One that has left the session, and has all that was open."""
        child = subprocess.Popen(
            [sys.executable, "-c", "import time; time.sleep(3600)"], start_new_session=True, close_fds=False
        )
        (self.home / "daemon").write_text(str(child.pid))

    def forks(self):
        """The copy goes on as if it were the client."""
        if (child := os.fork()) > 0:
            (self.home / "fork").write_text(str(child))

    def renews(self):
        """Counts in the background, as a renewal thread would."""

        def count():
            for number in range(10_000_000):
                (self.home / "count").write_text(str(number))
                time.sleep(0.005)

        threading.Thread(target=count).start()
