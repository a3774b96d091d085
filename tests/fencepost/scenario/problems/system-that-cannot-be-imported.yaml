system: no_such_module:Etcd
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: system: found system 'no_such_module:Etcd': there is no module no_such_module; it has to be in the scenario's folder, in the current directory, on PYTHONPATH or installed; expected package.module:Class, or one of {systems}
