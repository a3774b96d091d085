"""The place `sim`: a deterministic simulation of the cluster in one process, in virtual time.

loop             the virtual-time event loop
network          node links and client connections
node             a core with its simulated disk, clocks and network
disk             a log whose unsynced writes a crash may tear
clocks           clocks that can be skewed
random_streams   independent random streams from one seed
place            the `Place` that combines them
"""

from cluster.places.sim.place import SimPlace

__all__ = ["SimPlace"]
