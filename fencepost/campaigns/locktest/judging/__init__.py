"""Decides what the runs of a test mean: violations, doubts, confirmations, bugs and the result. It starts nothing."""
