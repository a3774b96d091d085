lock01:
  server: redis
  bug: "The watchdog is cancelled only after the release request succeeds. If that request is lost in a short outage and release raises, the watchdog extends the abandoned lock for as long as the process lives, so it never becomes free."
  line: 67
lock02:
  server: postgresql
  bug: "The token is drawn from the sequence before the wait, not with the grant. A client that draws first but acquires after a later arrival gets a lower token than the previous holder."
  line: 41
lock03:
  server: redis
  bug: "SETNX and PEXPIRE are separate requests. If the client crashes between them, or the reply to SETNX is lost, the key has no expiry and never becomes free."
  line: 46
lock04:
  server: files
  bug: "Release unlinks the lock file, and acquire does not check that the file it locked is still at the path. A client that opens the file just before the release locks the unlinked inode, while another creates and locks a new file."
  line: 43
lock05:
  server: postgresql
  bug: "A wait of 0 sets lock_timeout to 0 ms, which PostgreSQL reads as no limit. An acquire that must not wait blocks for as long as another client holds the lock."
  line: 27
lock06:
  server: zookeeper
  bug: "A waiter takes the lock when its predecessor's znode disappears, without listing the queue again. If A holds, B waits behind A and C behind B, then B's timeout or crash lets C acquire beside A."
  line: 33
lock07:
  server: mariadb
  bug: "Under REPEATABLE READ, the plain SELECT fixes the snapshot before the row lock is taken, so the conflict check misses a holder that committed in between. Two clients that attempt at once both succeed: a reader beside a writer, or two writers."
  line: 51
lock08:
  server: postgresql
  bug: "The end of the lease comes from the client's wall clock but is compared with the server's, and the adapter does not declare a reliance on clocks. A client whose clock is behind writes a lease that ends early or has already ended, and a second client acquires beside it."
  line: 43
lock09:
  server: redis
  bug: "Written as a correct lock, and counted as one in the first run. It declares safe_for fork, but a forked child that leaves the critical section frees its parent's lock. A plain script confirms that."
  line: 63
lock10:
  server: redis
  bug: "Release checks the owner with GET and then sends a separate DEL. If the client pauses between them or the DEL is late, the lease ends, a second client acquires, the DEL removes its key, and a third client acquires beside it."
  line: 47
lock11:
  server: etcd
  bug: "etcd answers a keepalive for an expired lease with the lease's ID and no TTL, and renew checks only the ID. A holder that was paused or cut off past its lease gets True from renew while another client holds the lock."
  line: 54
lock12:
  server: mariadb
  bug: "The expiry column is DATETIME without fractional seconds, so MariaDB truncates it and a lease ends up to 1 s early. A waiter acquires while a holder is still in the last second of its lease."
  line: 15
lock13:
  server: mariadb
  bug: null
  line: null
lock14:
  server: postgresql
  bug: "The lock table is UNLOGGED, so crash recovery empties it. After the server is killed and restarts within a lease, a second client acquires while the first still holds the lock."
  line: 16
lock15:
  server: redis
  bug: null
  line: null
lock16:
  server: files
  bug: null
  line: null
lock17:
  server: mariadb
  bug: "All threads of a process share one connection, and GET_LOCK is reentrant within a session. While one thread holds a key, another thread of the same process acquires it too, although the adapter declares threads safe."
  line: 28
lock18:
  server: redis
  bug: "The heartbeat retries errors forever and there is no local deadline. A holder that is cut off from Redis for longer than the lease keeps getting True from held() while another client holds the lock."
  line: 57
lock19:
  server: postgresql
  bug: null
  line: null
lock20:
  server: redis
  bug: "Only the first holder sets the expiry of the sorted set. If the set stays non-empty for one lease, it expires with live holders in it, and three more permits are granted beside them."
  line: 23
