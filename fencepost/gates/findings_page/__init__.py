"""Generates docs/findings.md from facts about other projects' locks and from runs of their scenarios."""
