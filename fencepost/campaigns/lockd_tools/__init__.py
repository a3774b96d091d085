"""Tools that only apply to `lockd`: mutation testing and model checking."""
