time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - kill
#! 4: nemesis[0]: found 'kill'; expected fields: {fault_fields}
