"""Writes reminders under the same lock: so many, and standing still during one of them if it is told to."""

import os
import signal
import sys
import time

import redis
from app import billing

count, stands_still_at = int(sys.argv[1]), int(sys.argv[2])
for number in range(1, count + 1):
    lock = billing(lease_s=1) if number == stands_still_at else billing()
    lock.acquire()
    if number == stands_still_at:
        os.kill(os.getpid(), signal.SIGSTOP)
    time.sleep(0.03)
    try:
        lock.release()
    except redis.exceptions.LockNotOwnedError:
        print("the lock was lost")
