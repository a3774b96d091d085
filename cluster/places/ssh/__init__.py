"""Runs nodes on the user's hosts, over SSH.

`place` is the interface for runs. Each host runs `agent` from an uploaded wheel, reached through the SSH connection
(`connection`, `forward`). `cluster.places.host_maintenance_script` inspects and cleans up a host without the agent.
`cleanup_records` records what each run has on hosts, for `fencepost heal` and `fencepost clean`.
"""
