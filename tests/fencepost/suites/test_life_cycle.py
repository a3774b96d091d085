"""The life of a finding over many nights, in which bugs come and go, scenarios are edited and suites are killed."""

import json
import math
import shutil
import time
from types import SimpleNamespace

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from fencepost.campaigns.replays import decision, driver
from fencepost.gates.suites import finding_replays
from fencepost.gates.suites.journal import Journal
from tests.fencepost.suites.team import (
    ANY_TOKEN,
    LATE_EXPIRY,
    MILD_SPLIT,
    MINORITY,
    QUEUE,
    SPLIT,
    TAKEOVER,
    UNFAIR,
    Runs,
    Team,
)

#: The versions of each scenario. A correct lock fails those in `WRONG`.
WRONG = (
    QUEUE.replace("expect: granted", "expect: refused"),
    SPLIT.replace("partition, shape: isolated-leader", "disk-wipe, target: all").replace("for: 3s", "for: 1s"),
)
VERSIONS = {
    "takeover": [
        TAKEOVER,
        TAKEOVER.replace("within: 2s", "within: 12s"),
        TAKEOVER.replace("after: takeover, client: 1, do: release", "after: takeover, client: 0, do: release"),
    ],
    "queue": [QUEUE, QUEUE.replace(", expect: granted", ""), WRONG[0]],
    "split": [SPLIT, MILD_SPLIT, SPLIT.partition("nemesis")[0], WRONG[1]],
}
FILES = ["finding.json", "repro.yaml", "repro.origin", "versions.json"]
DAMAGE = [lambda text: f"<<<<<<< HEAD\n{text}=======\n{text}>>>>>>> theirs\n", lambda _: "", lambda text: "{" + text]
BUGS = st.sampled_from([ANY_TOKEN, LATE_EXPIRY, UNFAIR, MINORITY])


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    return Runs(tmp_path_factory.mktemp("runs"))


@pytest.fixture
def team(tmp_path, runs):
    def make(*bugs, **scenarios):
        made = Team(tmp_path, runs, **scenarios)
        made.rates = dict.fromkeys(bugs, 1)
        return made

    return make


def states(team):
    return {finding.own_step or finding.signature.claim: finding.state for finding in team.findings}


@pytest.mark.slow
def test_a_deterministic_bug_is_fixed_in_its_first_clean_night_each_time(team):
    ours = team(queue=QUEUE)
    for _ in range(2):
        ours.rates[UNFAIR] = 1
        assert ours.night("--fail-on", "new") == 1
        own_run = next(outcome for outcome in ours.outcomes if outcome.scenario.reproduces is None)
        assert (ours.folder / "store/latest").resolve() == (ours.folder / own_run.folder.path).resolve()
        ours.rates.clear()
        assert (ours.night(), states(ours)) == (0, {"first": "resolved"})
        assert 5 < len(ours.outcomes) <= 11
        assert f" {math.ceil(100 * (1 - 0.05 ** (1 / (len(ours.outcomes) - 1))))}%" in ours.findings[0].proof
        assert (ours.night(), len(ours.outcomes)) == (0, 2)


@pytest.mark.slow
def test_clean_runs_add_up_over_short_nights(team, monkeypatch):
    monkeypatch.setattr(decision, "RUNS_MAX", 4)
    ours = team(UNFAIR, queue=QUEUE)
    ours.night()
    ours.rates.clear()
    assert [(ours.night(), states(ours)["first"]) for _ in range(3)] == [(0, "not seen")] * 2 + [(0, "resolved")]


@pytest.mark.slow
def test_a_replay_that_ran_out_of_its_share_gets_the_rest_of_the_time(team, monkeypatch):
    ours = team(UNFAIR, queue=QUEUE)
    ours.night()
    ours.rates.clear()
    clock = SimpleNamespace(**vars(time) | {"monotonic": lambda: 300 * len(ours.outcomes)})
    for module in (finding_replays, driver):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(Journal, "spent_s", lambda _: clock.monotonic())
    assert (ours.night("--for", "70m"), states(ours)) == (0, {"first": "resolved"})
    assert clock.monotonic() <= 70 * 60


@pytest.mark.slow
def test_a_miss_on_the_code_that_showed_the_bug_did_not_happen(team):
    ours = team(UNFAIR, queue=QUEUE)
    ours.night()
    ours.rates.clear()
    (finding,) = ours.findings
    assert [ours.command("repro", finding.id, *options) for options in ([], ["--bisect"])] == [3, 125]
    assert (ours.night(commit=False), states(ours)) == (0, {"first": "not seen"})
    ours.commit += 1
    assert ours.command("repro", finding.id) == 0


@pytest.mark.slow
def test_a_replay_that_has_never_failed_proves_no_fix(team):
    ours = team(MINORITY, split=SPLIT)
    assert ours.night(killed_after=1) is None
    ours.rates.clear()
    assert [ours.night(commit=False), ours.night(), ours.night()] == [1, 0, 0]
    assert (set(states(ours).values()), ours.command("repro", ours.findings[0].id)) == ({"not seen"}, 3)


@pytest.mark.slow
def test_a_bug_behind_another_is_not_fixed_until_its_steps_run(team):
    ours = team(ANY_TOKEN, takeover=TAKEOVER)
    ours.night()
    ours.rates[LATE_EXPIRY] = 1
    assert [ours.night("--fail-on", "new") for _ in range(2)] == [1, 0]
    assert states(ours) == {"third": "not seen", "takeover": "ongoing"}
    ours.rates = {ANY_TOKEN: 1}
    assert (ours.night(), states(ours)) == (1, {"third": "ongoing", "takeover": "resolved"})


@pytest.mark.slow
@pytest.mark.parametrize("is_released_id", [False, True])
def test_different_expectations_are_different_bugs(team, is_released_id):
    ours = team(LATE_EXPIRY, takeover=TAKEOVER, queue=QUEUE)
    ours.night()
    ours.accepted = ["f457b43b" if is_released_id else ours.findings[0].id]
    assert ours.night() == 0
    ours.rates[UNFAIR] = 1
    assert (ours.night(), states(ours)) == (1, {"takeover": "ongoing", "first": "new"})


@pytest.mark.slow
@pytest.mark.parametrize(("killed_after", "options"), [(99, []), (1, ["--fail-on", "new"]), (1, ["--resume"])])
def test_an_accepted_stale_token_never_covers_two_holders(team, killed_after, options):
    ours = team(MINORITY, split=SPLIT)
    ours.accepted = ["f7356215"]
    ours.night(killed_after=killed_after)
    ours.scenarios["split"] = MILD_SPLIT
    assert (ours.night(*options), [finding.id for finding in ours.findings]) == (1, ["f70f20d4"])
    ours.accepted = ["f70f20d4"]
    assert ours.night() == 0


@pytest.mark.slow
@pytest.mark.parametrize(("wrong", "right"), [(WRONG[0], QUEUE), (WRONG[1], SPLIT)], ids=["expect", "fault"])
def test_a_corrected_scenario_turns_green_and_fixes_nothing(team, wrong, right):
    ours = team(mine=wrong)
    assert ours.night() == 1
    ours.scenarios["mine"] = right
    assert ([ours.night(), ours.night()], set(states(ours).values())) == ([0, 0], {"no longer checked"})
    ours.scenarios["mine"] = wrong
    assert ours.night("--fail-on", "new") == 1


class Nights(RuleBasedStateMachine):
    """The oracle knows only the checker's results of each run, and which symptoms the team has accepted."""

    def __init__(self, folder, runs):
        super().__init__()
        self.team = Team(folder, runs)
        self.filed = set()
        self.was_killed = False
        #: The present name of each scenario, and the symptom of each accepted ID.
        self.names, self.symptoms = {name: name for name in VERSIONS}, {}

    @initialize(names=st.sets(st.sampled_from(list(VERSIONS)), min_size=1), bugs=st.sets(BUGS, min_size=1))
    def begin(self, names, bugs):
        self.team.scenarios = {name: VERSIONS[name][0] for name in sorted(names)}
        self.team.rates = dict.fromkeys(bugs, 1)

    @rule(bug=BUGS, rate=st.sampled_from([0, 0.1, 0.3, 0.7, 1]))
    def change_the_code(self, bug, rate):
        self.team.rates[bug] = rate
        self.night(commit=True)

    @rule(name=st.sampled_from(list(VERSIONS)), version=st.integers(0, 3), commit=st.booleans())
    def edit(self, name, version, commit):
        self.team.scenarios[self.names[name]] = VERSIONS[name][version % len(VERSIONS[name])]
        self.night(commit)

    @rule(name=st.sampled_from(list(VERSIONS)))
    def rename(self, name):
        """A new name changes nothing: the suite goes on checking the same findings."""
        self.night(commit=False)
        before = {finding["id"] for finding in self.team.summary["findings"] if finding["state"] == "ongoing"}
        self.team.rename(self.names[name], f"{self.names[name]}x")
        self.names[name] += "x"
        self.night(commit=False)
        assert before <= {finding["id"] for finding in self.team.summary["findings"]}, self.team.done.stdout

    @precondition(lambda self: self.filed)
    @rule(choice=st.integers(0, 9), name=st.sampled_from(FILES), damage=st.sampled_from(DAMAGE))
    def damage(self, choice, name, damage):
        """The night names the file and does not pass. The team then restores its findings."""
        findings, backup = self.team.folder / "store/findings", self.team.folder / "backup"
        self.night(commit=False)
        file = findings / sorted(self.filed)[choice % len(self.filed)] / name
        shutil.copytree(findings, backup)
        file.write_text(damage(file.read_text()))
        assert self.team.night(commit=False) in (1, 254)
        assert file.name in self.team.done.stderr + json.dumps(self.team.summary)
        shutil.rmtree(findings)
        backup.rename(findings)

    @precondition(lambda self: self.team.accepted)
    @rule(choice=st.integers(0, 9))
    def expire(self, choice):
        self.team.expired.add(self.team.accepted[choice % len(self.team.accepted)])
        self.night(commit=False)

    @precondition(lambda self: self.filed)
    @rule(choice=st.integers(0, 9))
    def accept(self, choice):
        known = [(signature, finding.own_step) for finding in self.team.findings for signature in finding.signatures]
        signature, step = known[choice % len(known)]
        self.team.accepted.append(signature.id)
        self.symptoms[signature.id] = step if signature.claim == "asserted" else signature.claim
        self.night(commit=False)

    @rule(killed_after=st.integers(1, 5), resume=st.booleans())
    def kill(self, killed_after, resume):
        self.check(self.team.night(killed_after=killed_after))
        if resume and self.was_killed:
            self.check(self.team.night("--resume", commit=False))

    @rule(commit=st.booleans())
    def night(self, commit):
        self.check(self.team.night(commit=commit))

    def check(self, code):
        team = self.team
        filed = {signature.id for finding in team.findings for signature in finding.signatures}
        assert self.filed <= filed, "a finding was lost"
        self.filed = {finding.id for finding in team.findings}
        shown = set(filter(None, map(worst_symptom, team.outcomes)))
        if code is not None:
            self.check_account()
            tolerated = {symptom for name, symptom in self.symptoms.items() if name not in team.expired}
            milder = {"fencing", "agreement"} if "mutual-exclusion" in tolerated else set()
            if shown - tolerated - milder or any(one["state"] == "new" for one in team.summary["findings"]):
                assert code == 1, team.done.stdout
            if not shown and not self.was_killed:
                assert code == 0, team.done.stdout
            for step, bug in (("third", ANY_TOKEN), ("takeover", LATE_EXPIRY)):
                own = (finding for finding in team.findings if finding.own_step == step)
                if team.rates.get(bug) == 1:
                    assert not any(finding.nights[-1].fixed for finding in own), team.done.stdout
        self.was_killed = code is None

    def check_account(self):
        team, summary = self.team, self.team.summary
        assert sorted(one["id"] for one in (*summary["findings"], *summary["not_checked"])) == sorted(self.filed)
        conditions = {one["signature"]: one["condition"] for one in summary["acceptances"]}
        assert conditions.keys() == set(team.accepted)
        assert {name for name, condition in conditions.items() if condition == "expired"} == team.expired
        assert all(name in team.done.stdout for name in (*self.filed, *team.expired)), team.done.stdout
        assert self.was_killed or not summary["unfinished"]

    def teardown(self):
        """A correct build turns green, once the bugs of a killed night have been reported."""
        team = self.team
        team.rates.clear()
        team.scenarios = {
            name: VERSIONS[name.rstrip("x")][0] if text in WRONG else text for name, text in team.scenarios.items()
        }
        if self.was_killed:
            team.night()
        assert not team.scenarios or team.night() == 0, team.done.stdout
        shutil.rmtree(team.folder)


def worst_symptom(outcome):
    violated = outcome.results.violated
    if list(violated) == ["asserted"]:
        return outcome.results.claims["asserted"].findings[0].data["step"]
    return next((claim for claim in ("mutual-exclusion", "fencing", *violated) if claim in violated), None)


@pytest.mark.slow
@pytest.mark.hypothesis
@pytest.mark.parametrize("teams", [2, 8])
def test_any_sequence_of_nights(tmp_path_factory, runs, monkeypatch, teams):
    monkeypatch.setattr(decision, "RUNS_MAX", 12)
    chosen = settings(
        max_examples=teams,
        stateful_step_count=10,
        deadline=None,
        suppress_health_check=list(HealthCheck),
        phases=["generate"],
    )
    run_state_machine_as_test(lambda: Nights(tmp_path_factory.mktemp("team"), runs), settings=chosen)
