time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..2s}
#! 2: workload.hold: found holds of up to 2s under a lease of 2s; expected holds shorter than the lease (`overrun` sets the fraction that outlive it)
