# tooz's documentation of get_lock: "This is a exclusive lock". Heartbeats keep it alive on etcd. Its holder tries the same
# lock once more, without waiting, and is refused. From then on the heartbeats renew what that try has left: another client
# gets the lock, and `acquired` still says True to the first one. There is no fault.
name: tooz-second-acquire
library: tooz-etcd
version: "9.2.0"
nodes: 1
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: once-more}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 6000}, grant: other}
    - {at: 10s, client: 0, do: lost, key: k1, grant: held}
    - {at: 11s, client: 1, do: release, key: k1, grant: other}
    - {at: 11s, client: 0, do: release, key: k1, grant: held}
checks: [mutual-exclusion, told]
expect: {invalid: [mutual-exclusion, told]}
