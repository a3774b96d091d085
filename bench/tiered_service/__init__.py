"""The benchmark of the search without a leader: lock managers on PostgreSQL, with bugs that can be switched on."""
