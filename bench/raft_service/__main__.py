import sys

from bench.raft_service.image import SERVICE
from bench.switched_bugs.command import compare

if __name__ == "__main__":
    sys.exit(compare(SERVICE, "python -m bench.raft_service"))
