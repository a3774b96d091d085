time_limit: 60s
workload:
  kind: mutex
  clients: 4
  keys: 3
  rate: 200/s
  lease: 2s
  hold: 50ms
  lease_ms: 2000
#! 9: workload.lease_ms: found an unknown field; expected one of {workload_fields} (did you mean lease?)
