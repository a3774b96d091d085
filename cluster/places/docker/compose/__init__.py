"""Runs a team's own image or Compose project, unmodified, as the nodes of a run."""
