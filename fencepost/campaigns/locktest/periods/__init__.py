"""Searches a cluster for races: a test whose cases are random periods of load and faults on long-lived clusters."""
