"""Runs suites of scenarios, and summarizes them for the console, CI and monitoring."""
