"""Generates the manual's lists of commands, cases, faults and checks from the code. Run it with `make docs`."""
