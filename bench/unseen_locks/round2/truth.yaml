lock01:
  server: postgresql
  bug: 'Under REPEATABLE READ, the snapshot is taken before the advisory lock is granted, so a queued claim does not see
    the row that its predecessor committed. Two concurrent claims both succeed: two writers, or a reader beside a writer.'
  line: 67
lock02:
  server: redis
  bug: null
  line: null
lock03:
  server: files
  bug: held() opens and closes the lock file, which drops the process's POSIX record lock. After A calls held(), B acquires
    the lock while A's held() has returned True.
  line: 63
lock04:
  server: mariadb
  bug: A duplicate key on a retried insert is taken as the client's own earlier insert, without checking the owner. While
    A holds the lock, B's attempt loses a reply or its connection, and B's retry is granted.
  line: 48
lock05:
  server: redis
  bug: The holder set gets its TTL of two leases only on creation, and later entries do not extend it. If the set stays
    non-empty that long, it expires with live permits in it, and three more clients enter.
  line: 22
lock06:
  server: etcd
  bug: The etcd lease is granted before the wait and is not refreshed when the key is won. A client that waits 3 s with
    a 4 s lease loses the key about 1 s after the grant, and another client acquires it.
  line: 28
lock07:
  server: postgresql
  bug: null
  line: null
lock08:
  server: redis
  bug: The connection is kept after a timeout, so a late reply is read as the answer to the next command. After a late
    success reply, the next acquire is granted although another client holds the lock.
  line: 47
lock09:
  server: mariadb
  bug: ping() reconnects by default, so held() succeeds on a new session that has no lock. A's connection is cut, B acquires
    the lock, and A's held() still returns True.
  line: 42
lock10:
  server: redis
  bug: The shielded claim continues after acquire times out or is cancelled, and starts a heartbeat that no caller can
    stop. After a successful SET's reply is 1 to 5 s late, or a cancellation in flight, the lock is renewed for as long
    as the process lives.
  line: 34
lock11:
  server: files
  bug: null
  line: null
lock12:
  server: postgresql
  bug: A used-up wait is clamped to lock_timeout = 0, which PostgreSQL reads as no limit. If connecting and the first
    try take longer than wait_s while another client holds the lock, acquire blocks until that client releases it.
  line: 28
lock13:
  server: redis
  bug: The owner value identifies the worker, not the acquisition. A's release is delayed and times out, A acquires the
    same key again, the late release deletes the new lock, and B acquires it beside A.
  line: 32
lock14:
  server: mariadb
  bug: null
  line: null
lock15:
  server: zookeeper
  bug: A waiter takes the lock when its predecessor's node disappears, without listing the queue again. A holds, B and
    C queue, B times out or crashes, and C is granted the lock beside A.
  line: 52
lock16:
  server: redis
  bug: The heartbeat returns the presence key's reply instead of the renewal's, so it always reports success. A is paused
    or cut off for longer than its lease and B acquires; after A's next heartbeat, its held() returns True indefinitely.
  line: 65
lock17:
  server: mariadb
  bug: The sweep deletes abandoned rows together with their token counter. A holder crashes or overruns its lease, no
    client takes the key over for 1 s after expiry, a sweep runs, and the next token is 1 again.
  line: 18
lock18:
  server: redis
  bug: null
  line: null
lock19:
  server: files
  bug: A lease seen as expired is not read again under the guard. After a holder crashes or overruns, two waiters read
    the expired record at the same time, and each replaces the file and is granted the lock.
  line: 49
lock20:
  server: postgresql
  bug: The table is UNLOGGED, so crash recovery empties it although the lock promises to survive a restart. A holds, PostgreSQL
    is killed and restarted, and B acquires within A's lease.
  line: 13
