"""Print how many addresses each name has, whenever that changes."""

import socket
import time


def count(name):
    try:
        return len(socket.gethostbyname_ex(name)[2])
    except OSError:
        return 0


def counts():
    return [count(name) for name in ("node-2", "node", "balancer", "nowhere.invalid")]


last = None
while True:
    if (now := counts()) != last and now == counts():  # a fault may fall between two lookups
        print("addresses", *(last := now))
    time.sleep(0.1)
