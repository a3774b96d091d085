# Control for sherlock-expire-none: the lock has an expiry.
name: sherlock-expire-none-control
library: sherlock
version: "0.4.1"
time_limit: 3s
workload: {kind: mutex, clients: 3, keys: 1, rate: 50/s, lease: 2s, hold: 50ms..200ms}
checks: [mutual-exclusion]
