"""The generator protocol, and the parts from which generators are built."""
