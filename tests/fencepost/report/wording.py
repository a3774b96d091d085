"""The full text of some explanations. Other tests assert decisions, so a rewording changes only wording.txt.

python -m tests.fencepost.report.wording    writes it again
"""

from pathlib import Path

import checker
from fencepost.results.entries import explanation, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from tests.checker import script
from tests.fencepost.violations import two_holders

FILE = Path(__file__).with_suffix(".txt")

BOTH = "0 acquire k lease_ms=3000\n0 ok {}\n@ {}\n1 acquire k lease_ms=3000\n1 ok {}\n@ 9\n2 inspect other\n"
#: Title: the history, the claim and the lock's promises.
EXAMPLES = {
    "a lease that ends early": (two_holders().events(), "mutual-exclusion", None),
    "a lock without a lease": (
        script.events(BOTH.format("grant=1", 4, "grant=2")),
        "mutual-exclusion",
        checker.Promises(lease="renewed"),
    ),
    "a stale token": (script.events(BOTH.format("token=7", 4, "token=5")), "fencing", None),
    "a repeated token": (script.events(BOTH.format("token=7", 4, "token=7")), "fencing", None),
}


def text():
    lines = []
    for title, (events, claim, promises) in EXAMPLES.items():
        options = checker.Options(promises=promises)
        _, finding = explanation.worst_first(checker.check(events, [claim], options))[0]
        lines += [f"== {title}", run_entries.entry_of(Recorded(finding, HistoryView.of(events, options))).text(), ""]
    return "\n".join(lines)


if __name__ == "__main__":
    FILE.write_text(text(), "utf-8")
