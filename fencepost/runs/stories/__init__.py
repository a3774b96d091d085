"""Performs stories, and records what the steps of any script did."""
