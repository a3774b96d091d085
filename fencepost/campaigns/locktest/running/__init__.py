"""Runs single cases, and measures how many of them the machine can carry."""
