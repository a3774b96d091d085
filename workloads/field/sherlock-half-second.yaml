# With `expire=0.5`, sherlock sets the key, fails to set its expiry and raises. The key stays forever.
name: sherlock-half-second
library: sherlock
version: "0.4.1"
time_limit: 10s
workload: {kind: mutex, clients: 1, keys: 1, rate: 2/s, lease: 500ms, hold: 50ms..200ms}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
