"""What clients do in each kind of workload."""
