# With `expire=None`, sherlock deletes its key at once, so every client acquires the lock.
name: sherlock-expire-none
library: sherlock:WithoutExpiry
version: "0.4.1"
time_limit: 3s
workload: {kind: mutex, clients: 3, keys: 1, rate: 50/s, lease: 2s, hold: 50ms..200ms}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
