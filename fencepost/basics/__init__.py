"""What every stage uses: exit codes, safe file writes, the layout of a run directory, and the words that users read."""
