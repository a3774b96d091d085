"""`fencepost shrink`: reduces a failing scenario to the smallest one that still fails."""
