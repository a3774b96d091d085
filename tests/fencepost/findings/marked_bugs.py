"""Constructed bugs, and the marks that tell them apart."""

from fencepost.results.bugs import same_bug as rules
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import Basis, Mark, of_diagnosis
from fencepost.results.bugs.signature import Signature
from fencepost.results.entries.bug_entry import BugEntry

OVERLAP, EXPECT, LOGS = "mutual-exclusion", rules.asserted.CLAIM, rules.log_messages.CLAIM
X, Y = Mark(Basis.MISTAKE, "x"), Mark(Basis.MISTAKE, "y")
OUTAGE, DISK = Mark(Basis.WEAKNESS, "outage"), Mark(Basis.WEAKNESS, "disk")
LOST, EARLY = (of_diagnosis(OVERLAP, name, "") for name in ("lost grant", "lease ended early"))


def bug(situation, *marks, claim=OVERLAP, faults=(), system="mine", **fields):
    signature = Signature(claim, "kind", faults, system, situation=situation)
    return Bug(BugEntry(claim, ""), signature, marks=marks, **{"cases": ("case",), **fields})
