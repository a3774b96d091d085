"""The cluster search of `fencepost fuzz`, run on mutants of lockd in simulated time."""
