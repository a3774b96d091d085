"""Runs work that needs the user's project on Dask workers: a suite's runs, and the clusters of a test or a search.

A worker has only Fencepost and the images, so every task brings the project along:

1. `inputs` lists what a scenario reads, and `project` packs that, without its secrets.
2. `sessions` starts a task, which relays messages to a new process (`task`). A run needs a main thread.
3. That process unpacks the project in a `mirror` of this machine's directories. A path there is the path here with a
   prefix, so relative paths hold, and results become local ones when the prefix is removed (`results`).
4. What cannot be sent, such as images, is compared (`requirements`). A worker that differs is passed over.
"""
