mutant: every-node-grant
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: mutant: found 'every-node-grant'; expected one of {mutants} (did you mean every-node-grants?)
