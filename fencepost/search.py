"""A released package name. Its modules are in `fuzzing`, `shrinking` and `lockd_tools`."""

# With a path, Python treats this module as a package and asks `moved_modules` for its submodules.
__path__: list[str] = []
