"""Decides what to try next, over many runs: the cases of a test, the periods of a search, replays and reductions."""
