"""A FUSE file system that fails on demand, for the disks of systems other than lockd.

unsynced   the undo log of unsynced writes
files      the file system, which passes calls to a backing directory and injects the control file's faults
__main__   the program that mounts it, and unmounts it when its parent exits

`cluster.places.fuse_mount` starts that program and cleans up after it.
"""
