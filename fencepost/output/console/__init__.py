"""Console output for runs: progress and verdicts."""
