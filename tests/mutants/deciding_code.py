"""The code that decides, by area. Functions that only word or schedule something are left out."""

from typing import NamedTuple


class Functions(NamedTuple):
    """A choice among the functions and methods of a file."""

    names: frozenset[str]
    are_chosen: bool

    def include(self, name: str) -> bool:
        return (name in self.names) == self.are_chosen


def only(names: str) -> Functions:
    return Functions(frozenset(names.split()), are_chosen=True)


def all_but(names: str) -> Functions:
    return Functions(frozenset(names.split()), are_chosen=False)


ALL = all_but("")

AREAS = {
    "verdicts": {
        "checker/chances/verdicts.py": only("applied incomplete"),
        "checker/check.py": only(
            "check _decided _warnings exemptions_of _token_missing settles _settled _wanted columns_suit"
        ),
        "checker/claims/catalog.py": only("implied _holder_asked _has_readers _process_exited"),
        "checker/claims/coverage_floor.py": all_but("_most_frequent_error"),
        "checker/claims/fencing.py": all_but("finding"),
        "checker/claims/mutual_exclusion.py": only("check with_exemptions exceeded_clock_error add result"),
        "checker/columns/claims.py": only("check _require_plain_history _require_steady_service"),
        "checker/excuses.py": ALL,
        "checker/faults/exemptions.py": ALL,
        "checker/faults/involved_clients.py": ALL,
        "checker/faults/silent_holders.py": ALL,
        "checker/run_ending.py": ALL,
        "checker/service/judge.py": all_but("_in_order marked exempt"),
        "fencepost/campaigns/locktest/judging/confirmation.py": all_but("representative_runs rank"),
        "fencepost/campaigns/locktest/judging/doubts.py": ALL,
        "fencepost/campaigns/locktest/judging/symptoms.py": only("is_wrong_answer"),
        "fencepost/runs/analysis/judging.py": ALL,
        "fencepost/runs/overtime.py": only("needs_time is_granted"),
    },
    "exit-codes": {
        "checker/verdict.py": only("_unless_vacuous coverage_short below_floor nothing_judged exit_code violated"),
        "fencepost/campaigns/locktest/judging/gaps.py": all_but(
            "notes _basic_notes _settled_notes _used_cluster_notes"
        ),
        "fencepost/campaigns/locktest/judging/tolerance.py": ALL,
        "fencepost/findings/accepted.py": only(
            "is_overdue holds in_force covers matched _taken _accepting_ids _unclaimed of_violation"
        ),
        "fencepost/gates/histories/outcome.py": only("of"),
        "fencepost/gates/suites/acceptances.py": all_but("briefs"),
        "fencepost/gates/suites/findings_update.py": only("conclude is_known tolerated_as _with_recovered"),
        "fencepost/gates/suites/sanity_checks.py": ALL,
        "fencepost/gates/suites/summary.py": only(
            "result result_of _own_result _unexpected _beside_violation _is_explained claims_with"
        ),
        "fencepost/results/gap.py": all_but("__str__"),
        "fencepost/results/of_run.py": only("result_of as_expected _missed_minimums _doubts below_floor"),
        "fencepost/results/of_test.py": only("judged _second_verdict _without_failure _open_questions _unconfirmed"),
        "fencepost/results/result.py": only("decide doubts blocking"),
        "fencepost/runs/analysis/outcome.py": all_but("to_dict"),
        "fencepost/scenario/model.py": only("covers tolerating is_shown_by accounts_for met_by _excusable"),
    },
    "identity": {
        "fencepost/campaigns/replays/earlier_builds.py": ALL,
        "fencepost/findings/filing.py": ALL,
        "fencepost/findings/passed_stories.py": ALL,
        "fencepost/findings/ties.py": ALL,
        "fencepost/results/bugs/bug_marks.py": ALL,
        "fencepost/results/bugs/needs.py": ALL,
        "fencepost/results/bugs/same_bug.py": ALL,
        "fencepost/results/bugs/signature.py": all_but("when"),
        "fencepost/results/bugs/violations.py": ALL,
    },
    "fixed": {
        "fencepost/campaigns/replays/decision.py": only(
            "varies varies_by_seed is_search seen clean known_limits is_over result _is_enough as_result"
        ),
        "fencepost/campaigns/replays/edits.py": ALL,
        "fencepost/campaigns/replays/promise_changes.py": ALL,
        "fencepost/campaigns/replays/story_changes.py": ALL,
        "fencepost/campaigns/replays/trial.py": ALL,
        "fencepost/campaigns/replays/unsafe_moves.py": ALL,
        "fencepost/findings/finding.py": only("_since gone is_closed state appeared has_returned"),
        "fencepost/findings/replay_record.py": ALL,
        "fencepost/gates/suites/finding_replays.py": only("_filed _judged passed _is_telling _limits _replay"),
        "fencepost/results/bugs/fair_replay.py": ALL,
        "fencepost/results/evidence.py": ALL,
    },
    "audits": {
        "checker/chances/minorities.py": ALL,
        "checker/chances/occasions.py": only("_hits_nodes _of_store"),
        "checker/chances/promise_counts.py": ALL,
        "checker/chances/rules.py": ALL,
        "checker/promise_list.py": all_but("__init__"),
        "fencepost/gates/audit/additions.py": ALL,
        "fencepost/gates/audit/assessment.py": all_but("summary _outcome"),
        "fencepost/gates/audit/bug_replays.py": only("_fate _replay applied_to _followed"),
        "fencepost/gates/audit/changed_rules.py": all_but("as_released"),
        "fencepost/gates/audit/checksums.py": ALL,
        "fencepost/gates/audit/fault_table.py": only(
            "__init__ _add is_added "
            "basic missing _not_run unchallenged _add_test _add_search _add_run _must_survive_restart _had_a_chance"
        ),
        "fencepost/gates/audit/promise_table.py": ALL,
        "fencepost/gates/audit/signing.py": only("signer _ssh_keygen"),
        "fencepost/gates/audit/subject_check.py": ALL,
        "fencepost/gates/audit/verification.py": all_but("_add_result _legacy_result _derive_legacy"),
    },
}
DEFAULT_AREAS = ("verdicts", "exit-codes", "fixed", "audits")
FILES = {file: functions for files in AREAS.values() for file, functions in files.items()}
