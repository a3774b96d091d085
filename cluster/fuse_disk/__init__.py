"""A FUSE file system that fails on demand, for the disks of servers and containers.

mounting           how the connection to the kernel is made
protocol           the requests and replies on that connection
fuse_file_system   the operations, which pass calls to a backing directory
nodes              the files that the kernel knows
disk_faults        stalls, errors and power cuts, and the calls that trigger a cut
journal            what a power failure loses, and what it must keep
unsynced_writes    the undo log of one file
owners             owners and modes of files, for containers with any user ID
__main__           the program that mounts it, and unmounts it when its parent exits

`cluster.places.fuse_mount` starts that program and cleans up after it.
"""
