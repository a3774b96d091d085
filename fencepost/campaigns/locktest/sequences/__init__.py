"""Generates situations that nobody has listed, and gives faults to the requests that they reveal.

`actions` has the table of what clients can do, and `model` the state in which they do it. `generation` chooses
sequences, and `scripts` turns one into a case. `sent_requests` reads the requests of a run, and `added_faults` repeats
its case with a fault at one of them. `explorer` plans these cases, and `shrinking` reduces those that fail.
"""
