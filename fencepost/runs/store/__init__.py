"""The directory that holds runs, and its index."""
