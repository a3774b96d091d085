import sys

from bench.switched_bugs.command import compare
from bench.tiered_service.image import SERVICE

if __name__ == "__main__":
    sys.exit(compare(SERVICE, "python -m bench.tiered_service"))
