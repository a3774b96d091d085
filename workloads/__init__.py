"""Client workloads: the generators that choose operations, and the interpreter that executes them.

- `spec`: a scenario's workload as data.
- `kinds`: the workload kinds by name; `kinds.build` creates one.
- `generators`: the generator protocol and its combinators. `behaviours` builds each kind of workload from them.
- `op_dispatch`: tracks free threads and process numbers for the `interpreter`.
"""

import checker.moved_modules  # noqa: F401
