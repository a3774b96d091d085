"""Judges a run, and presents and reads back its outcome."""
