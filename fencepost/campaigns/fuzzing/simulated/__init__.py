"""Fuzzes `lockd` in the deterministic simulation."""
