"""Parts of constructed histories of a cluster, and their findings."""

import checker
from checker import Options, Promises
from checker.verdict import CitedOperation
from fencepost.results.diagnosis import clusters, facts
from tests.fencepost.diagnosis.cluster_histories import (
    fault,
    grant,
    leader,
)

SURVIVES = ("restart", "failover", "minority")
PINNED = Promises(survives=SURVIVES, connects_to="assigned", clock="monotonic")


def finding_of(run, claim, promises):
    return checker.check(run, [claim], Options(promises=promises)).claims[claim].findings[0]


def diagnosis_of(finding, run, promises):
    """Return a diagnosis as a test stores it."""
    return facts.stored_in(clusters.diagnose(finding, run, promises), finding, run, promises)


def citing(claim, *calls):
    """Return a violation that cites these calls, whether or not a known limit would excuse it."""
    cited = (
        CitedOperation(
            one.index,
            one.completion and one.completion.index,
            0,
            None,
            one.f,
            one.key,
            "",
            None,
            None,
            0,
            one.last_time / 1e9,
            "",
        )
        for one in calls
    )
    return checker.Finding(claim, checker.Verdict.INVALID, "", "k", tuple(cited))


FAILOVER = (leader(0, "n1"), grant(5, 1), fault("kill", "n1", 5.043), leader(8, "n3"), grant(9, 3))
