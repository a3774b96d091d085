"""The benchmark of the cluster search: a lock service on hashicorp/raft, with bugs that can be switched on."""
