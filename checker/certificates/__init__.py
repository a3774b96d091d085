"""Writes proofs of verdicts. `checker.verifier` checks them without trusting this code."""
