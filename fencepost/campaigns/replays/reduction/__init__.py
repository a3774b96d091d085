"""Reduces a cluster's bug to a short story by role. `reducer` explains the method."""
