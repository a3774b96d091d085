"""Decides which case of a test runs next, and when. That includes every rerun."""
