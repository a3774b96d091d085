"""Verdicts, exit codes and acceptances, on constructed results."""
