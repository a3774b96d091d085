# The baseline: an ordinary workload, and a random fault every 5 s.
library: tiered
time_limit: 3m
workload: {kind: mutex, clients: 10, keys: 4, rate: 150/s, lease: 3s, hold: 5ms..40ms, wait: 200ms, timeout: 5s}
nemesis: [{fault: random, kinds: [partition, kill, pause, clock], every: 5s, for: 3s}]
