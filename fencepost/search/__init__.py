"""Searches over many runs: fuzzing, shrinking, mutation testing and state exploration."""
