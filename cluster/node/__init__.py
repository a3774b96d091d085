"""`lockd`: a Raft-replicated lock service with leases and fencing tokens.

The core is pure and deterministic: `core.Core` takes the current time and one input at a time, and returns outputs;
`raft`, `raftlog`, `lock_table`, `leases`, `leader_requests` and `log_commands` are its parts. The shell around it
(`server`, `outbound_connections`, `group_commit`, `storage`, `wire`) owns sockets, the disk and the clock. `client` is
the asyncio library, `cli` the console script.
"""
