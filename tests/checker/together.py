"""Histories that are refused only when all keys are judged together."""

from __future__ import annotations

#: Each key fits by itself.
TOGETHER = {
    "a larger token was granted first": (
        "1 acquire a\n1 ok 2\n2 acquire b\n2 ok 1",
        "all keys together: there is no instant at which token 1 can have been granted (key 'b')\n"
        "- process 1 (n1) acquire, 0.000-0.001 s [0-1] ok, token 2: key 'a': token 2 was granted by 0.001 s,"
        " and every smaller token before it\n"
        "- process 2 (n2) acquire, 0.002-0.003 s [2-3] ok, token 1: key 'b': token 1 was not granted before 0.002 s",
    ),
    "two keys show one token": (
        "1 acquire a\n1 ok 1\n2 acquire b\n2 info\n3 inspect b\n3 ok 1",
        "token 1 was granted under two keys, 'a' and 'b'\n"
        "- process 1 (n1) acquire, 0.000-0.001 s [0-1] ok, token 1: key 'a': shows token 1\n"
        "- process 3 (n3) inspect, 0.004-0.005 s [4-5] ok, token 1: key 'b': shows token 1",
    ),
    "what somebody saw of one key decides about another": (
        "1 acquire a\n2 acquire b\n9 acquire b\n9 fail held\n6 inspect a\n6 ok null\n7 acquire a\n7 fail held\n"
        "1 ok 2\n2 ok 3",
        "all keys together: the lock was held after token 2 had ended, but no client can have been granted it"
        " (key 'a')\n"
        "- process 9 (n9) acquire, 0.002-0.003 s [2-3] fail held: key 'b': saw the lock held, although no client"
        " had been granted it yet, so token 3 was granted by then, after all smaller ones\n"
        "- process 6 (n6) inspect, 0.004-0.005 s [4-5] ok, free: key 'a': saw the lock free\n"
        "- process 7 (n7) acquire, 0.006-0.007 s [6-7] fail held: key 'a': saw the lock held",
    ),
}
