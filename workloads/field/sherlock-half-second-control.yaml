# Control for sherlock-half-second: an expiry of 1 s.
name: sherlock-half-second-control
library: sherlock
version: "0.4.1"
time_limit: 10s
workload: {kind: mutex, clients: 1, keys: 1, rate: 2/s, lease: 1s, hold: 50ms..200ms}
checks: [mutual-exclusion, available]
