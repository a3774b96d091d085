"""Replays: whether a scenario still shows its bug. `repro`, bisections, suites, audits and reductions all ask here.

bug = wanted(scenario)                      # what a repro.yaml of any release is about
result = replay(scenario, bug, store)       # as many runs as a decision needs
"""

from fencepost.campaigns.replays.decision import Replay, Reproduction, Result
from fencepost.campaigns.replays.driver import replay
from fencepost.campaigns.replays.reports import wanted
from fencepost.campaigns.replays.trial import Shown, Trial, judge
from fencepost.runs.analysis.repro_file import bug_of

__all__ = ["Replay", "Reproduction", "Result", "Shown", "Trial", "bug_of", "judge", "replay", "wanted"]
