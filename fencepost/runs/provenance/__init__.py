"""Records what a run tested: the code, and the versions of everything involved."""
