"""Client workloads: the generators that choose operations, and the interpreter that executes them.

- `spec`: a scenario's workload as data.
- `kinds`: the workload kinds by name; `kinds.build` creates one.
- `generator`: the generator protocol. `combinators`, `threads` and `client_state_machine` build generators.
- `op_dispatch`: tracks free threads and process numbers for the `interpreter`.
"""
