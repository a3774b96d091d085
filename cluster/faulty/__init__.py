"""The lock node on a disk that fails on demand.

`python -m cluster.faulty CONTROL serve ...` runs a node as `lockd serve ...` does (and `... CONTROL MUTANT serve ...` a
mutant of it), except that its storage goes through `cluster.faulty.file_system`, which injects the faults that the file
CONTROL requests. lockd itself contains no disk-fault code.
"""
