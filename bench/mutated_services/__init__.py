"""The detection rate of an audit on mechanical mutants of two lock services."""
