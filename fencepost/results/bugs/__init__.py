"""A bug, its IDs, and whether two violations are the same bug."""
