"""The cluster cases of `fencepost test`: each node fault meets a lock in every state.

A fault takes seconds and needs the whole cluster, while a lock state needs only a key. So one case applies one fault
from `faults` while every state in `lock_states` has its own key, with holders and rivals on both sides of the fault.
`rounds` writes that as an ordinary script, and `cases` selects the cases and states the evidence that they need.
`pace` sizes them by the service's speed, as `failovers` reads it from their histories. `cluster_plan` runs them on
the clusters of the `pool`, each owned by a `worker` process. `confirmations` repeats a failure on a fresh one.
"""
