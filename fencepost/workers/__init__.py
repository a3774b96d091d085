"""Runs a function in a worker: a process of its own, on this machine or on Dask.

A run needs a main thread for its signals, and a process can hold only one cluster's network. So a suite's runs,
replays, trials and clusters each get a worker. `calls` has the rules that hold for all of them.
"""
