"""A scenario in which all is well."""

from __future__ import annotations

LOAD = "kind: mutex, clients: 4, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..100ms"
CALM = f"place: sim\nnodes: 3\ntime_limit: 2s\nworkload: {{{LOAD}}}\nchecks: [mutual-exclusion]\n"
