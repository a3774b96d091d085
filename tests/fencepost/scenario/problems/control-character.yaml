time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
name: ""
#! 3: found the character '\x07'; expected text without control characters
