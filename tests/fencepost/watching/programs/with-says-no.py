import threading

from small import in_thread

from fencepost import watch

plain = threading.Lock()


class Try:
    def acquire(self):
        self.got = plain.acquire(blocking=False)
        return self.got

    def release(self, *_):
        if self.got:
            plain.release()

    __enter__, __exit__ = acquire, release


def other():
    with watch(Try(), key="k") as got:
        assert got is False


with watch(Try(), key="k"):
    in_thread(other)
