"""Finds the cause of a violation in the evidence of one run: the call, request, line or fault that is to blame.

It decides no verdict and renders nothing. `fencepost.output.report` shows its results.
"""
