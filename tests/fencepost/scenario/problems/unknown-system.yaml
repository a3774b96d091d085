system: lokd
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: system: found 'lokd'; expected one of {systems} (did you mean lockd?), or one of your own: package.module:Class
