"""The column engine, a fast path for long histories: numpy arrays instead of `Operation` objects."""
