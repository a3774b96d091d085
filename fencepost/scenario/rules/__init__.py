"""The rules that a scenario must satisfy as a whole."""
