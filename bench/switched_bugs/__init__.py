"""Measures searches of a service whose bugs can be switched on, for `raft_service` and `tiered_service`."""
