"""Pairs of histories that differ only in one condition of a rule. `notation` explains how they are written."""
