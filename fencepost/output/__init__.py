"""The one summary of a result, and a writer for each of its formats."""
