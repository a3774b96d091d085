"""Release audits: what was tested, what was not, and evidence that others can verify."""
