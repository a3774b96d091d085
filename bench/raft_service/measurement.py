"""The name under which `identity.py` imports the correct service."""

from bench.switched_bugs.measurement import CORRECT as CORRECT
