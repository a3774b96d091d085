"""Fault injection: specifying, scheduling, applying, verifying and healing faults.

- `spec`: a scenario's fault entries, and their validation.
- `schedule`: turns specs and a seed into planned injections.
- `targets` and `partition_shapes`: which nodes a fault affects, and which links a partition cuts.
- `injector`: the injector interface. `faults` has its implementations.
- `fault_ledger`: the on-disk record of unhealed faults.
- `nemesis`: runs the schedule.
- `cluster_monitor`: tracks leaders, counters and clocks during the run.

Usage:

    planned = schedule.plan(scenario.nemesis, scenario.seed, scenario.time_limit_ns)
    chaos = nemesis.Nemesis(place, planned, record=writer.append, ledger=fault_ledger.Ledger(path), clock=clock,
                            time_limit_ns=scenario.time_limit_ns)
    await chaos.run()           # heals every fault, however it ends
    chaos.resolved()            # the faults as injected, for repro.yaml
"""
