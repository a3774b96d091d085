a: &a [x, x, x, x, x, x, x, x]
b: &b [*a, *a, *a, *a, *a, *a, *a, *a]
c: &c [*b, *b, *b, *b, *b, *b, *b, *b]
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: *c, at: 1s, for: 1s}
#! 1: a: found an unknown field; expected one of {fields}
#! 2: b: found an unknown field; expected one of {fields}
#! 2: nemesis[0].target[0]: found a list; expected the name of a node
#! 2: nemesis[0].target[1]: found a list; expected the name of a node
#! 2: nemesis[0].target[2]: found a list; expected the name of a node
#! 2: nemesis[0].target[3]: found a list; expected the name of a node
#! 2: nemesis[0].target[4]: found a list; expected the name of a node
#! 2: nemesis[0].target[5]: found a list; expected the name of a node
#! 2: nemesis[0].target[6]: found a list; expected the name of a node
#! 2: nemesis[0].target[7]: found a list; expected the name of a node
#! 3: c: found an unknown field; expected one of {fields}
