"""What a library owes its users beside excluding them from each other: `available`, `told`, `answers`, `timely` and
`protects`; each with the excuse that keeps it from a false alarm."""

import pytest
from msgspec.structs import replace

import checker
from checker import Options, Promises, Verdict
from checker.operations import ENDED
from cluster.systems import base
from tests.checker import script

HELD = "1 acquire a\n1 ok\n"  # for 2 s
LOST = HELD + "@ 3\n2 acquire a\n2 ok\n"


def judge(claim: str, text: str, **options: object) -> Verdict:
    return checker.check(script.events(text), [claim], Options(**options)).claims[claim].verdict  # type: ignore[arg-type]


def fault(kind: str, target: str) -> str:
    return f'nemesis {kind} {{"fault": "f", "action": "inject", "targets": ["{target}"]}}\n'


HEALED = 'nemesis pause {"fault": "f", "action": "healed"}\n'


#: A waiter that stands still until some moment.
LATE = fault("client-pause", "client-2") + "2 acquire a wait_ms=20000\n@ UNTIL\n" + HEALED


@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        ("@ 9\n2 acquire a wait_ms=0\n2 fail held", Verdict.INVALID),
        ("@ 1\n2 acquire a wait_ms=0\n2 fail held", Verdict.VALID),
        ("@ 2.5\n2 acquire a wait_ms=0\n2 fail held", Verdict.VALID),  # a service needs a moment to notice
        ("@ 9\n2 acquire a wait_ms=0\n3 acquire a wait_ms=0\n2 fail held\n3 fail held", Verdict.VALID),
        ("@ 9\n2 acquire a wait_ms=5000\n@ 14\n2 info gave up", Verdict.INVALID),
        ("@ 9\n2 acquire a wait_ms=100\n@ 9.1\n2 info gave up", Verdict.VALID),  # a slow answer is no refusal
        ("@ 1\n2 acquire a wait_ms=9000\n@ 14\n2 info no-end", Verdict.INVALID),
        ("@ 1\n2 acquire a wait_ms=9000\n@ 14\n2 info no answer within 13 s", Verdict.INVALID),
        ("@ 1\n2 acquire a wait_ms=9000\n@ 14\n2 info abandoned", Verdict.INVALID),
        ("@ 1\n2 acquire a wait_ms=9000\n@ 9\n2 info abandoned", Verdict.VALID),  # the run was over before its wait
        ("@ 1\n2 acquire a wait_ms=4000\n@ 14\n2 info no-end", Verdict.VALID),  # it was free for a moment only
        (
            "@ 1\n2 acquire a wait_ms=9000\n3 acquire a wait_ms=9000\n@ 14\n2 info no-end",
            Verdict.VALID,
        ),  # 3 may have it
        ("@ 8\n2 acquire a\n2 info timeout\n@ 9\n3 acquire a wait_ms=0\n3 fail held", Verdict.VALID),
        ("@ 8\n" + fault("pause", "n1") + "@ 9\n2 acquire a wait_ms=0\n2 fail held", Verdict.VALID),
        (fault("pause", "n1") + HEALED + "@ 9\n2 acquire a wait_ms=0\n2 fail held", Verdict.INVALID),
        ("@ 1\n2 acquire a wait_ms=9000\n@ 9\n2 ok", Verdict.INVALID),  # it could have had it at 3 s
        ("@ 1\n2 acquire a wait_ms=9000\n@ 4\n2 ok", Verdict.VALID),
        ("@ 1\n2 acquire a wait_ms=9000\n3 acquire a wait_ms=9000\n@ 7\n3 ok\n@ 9\n2 ok", Verdict.VALID),
        ("@ 1\n" + LATE.replace("UNTIL", "3") + "@ 12\n2 ok", Verdict.INVALID),
        ("@ 1\n" + LATE.replace("UNTIL", "7") + "@ 12\n2 ok", Verdict.VALID),  # it was late itself
        ("@ 1\n" + LATE.replace("UNTIL", "3").replace("client-pause", "kill") + "@ 12\n2 ok", Verdict.VALID),
    ],
)
def test_who_is_refused_needs_somebody_who_may_have_the_lock(text: str, verdict: Verdict) -> None:
    assert judge("available", HELD + text) is verdict


def test_a_lock_that_never_ends_may_be_held_for_ever() -> None:
    refused = "@ 900\n2 acquire a wait_ms=0\n2 fail held"
    assert judge("available", HELD + refused, promises=Promises(lease="never")) is Verdict.VALID
    released = HELD + "1 release a\n1 ok\n" + refused
    assert judge("available", released, promises=Promises(lease="never")) is Verdict.INVALID


def test_what_befalls_one_client_ends_no_lock_of_another() -> None:
    session = Promises(lease="session")
    told = "@ 9\n2 acquire a\n2 ok\n@ 12\n" + HEALED + "1 lost a\n1 fail held"
    assert judge("told", HELD + fault("client-pause", "client-1") + told, promises=session) is Verdict.INVALID
    assert judge("told", HELD + fault("client-pause", "client-2") + told, promises=session) is Verdict.VALID
    slow = fault("delay", "n1").replace("}", ', "detail": {"cuts": [["client-2", "n1"]]}}')
    second = "2 acquire a\n2 ok"
    assert judge("mutual-exclusion", HELD + slow + second, promises=session) is Verdict.INVALID
    assert judge("mutual-exclusion", HELD + slow.replace("client-2", "n2") + second, promises=session) is Verdict.VALID


def test_a_client_that_crashed_may_have_done_so_long_before_anybody_noticed() -> None:
    assert ENDED == base.ENDED
    session = Promises(lease="session")
    second = HELD + "@ 1\n2 acquire a\n2 ok\n@ 3\n1 release a\n1 info "
    assert judge("mutual-exclusion", second + ENDED, promises=session) is Verdict.VALID
    assert judge("mutual-exclusion", second + "killed", promises=session) is Verdict.INVALID, "it is known when"
    asked = second.replace("@ 3", "1 lost a\n1 fail held\n@ 3")
    assert judge("mutual-exclusion", asked + ENDED, promises=session) is Verdict.INVALID, "it had answered meanwhile"


def test_a_session_that_is_lost_holds_nothing_for_long() -> None:
    session = Promises(lease="session")
    refused = "@ 60\n2 acquire a wait_ms=0\n2 fail held"
    assert judge("available", HELD + refused, promises=session) is Verdict.VALID
    assert judge("available", HELD + "1 lost a\n1 fail held\n" + refused, promises=session) is Verdict.VALID
    assert judge("available", HELD + "1 lost a\n1 ok\n" + refused, promises=session) is Verdict.INVALID
    assert judge("available", HELD + "1 lost a\n1 ok\n" + refused, promises=Promises(lease="never")) is Verdict.VALID


@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        ("1 lost a\n1 fail held", Verdict.INVALID),
        ("1 renew a\n1 ok", Verdict.INVALID),
        ("1 lost a\n1 ok", Verdict.VALID),
        ("2 release a\n1 lost a\n2 ok\n1 fail held", Verdict.INVALID),  # a release does not return it to 1
        ("@ 6\n1 lost a\n1 fail held", Verdict.INVALID),  # both leases are over
        ("@ 6\n1 renew a\n1 ok\n1 lost a\n1 fail held", Verdict.VALID),  # the renewal may have acquired it again
    ],
)
def test_who_has_lost_a_lock_is_not_told_that_it_is_held(text: str, verdict: Verdict) -> None:
    assert judge("told", LOST + text) is verdict


PAUSED = fault("client-pause", "client-1")


@pytest.mark.parametrize("answer", ["info stepped down", "ok resigned=true"])
@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        ("@ 5.5\n", Verdict.INVALID),
        ("@ 4.5\n", Verdict.NOT_JUDGED),  # the callback may take a lease
        (PAUSED + "@ 9\n" + HEALED, Verdict.NOT_JUDGED),
        (PAUSED + "@ 9\n", Verdict.NOT_JUDGED),
        (PAUSED + "@ 9\n" + HEALED + "@ 11.5\n", Verdict.INVALID),
        ('@ 5\nnemesis busy {"ms": 1000}\n@ 5.5\n', Verdict.NOT_JUDGED),
        ("2 release a\n2 ok\n@ 9\n", Verdict.NOT_JUDGED),  # it may have been elected again
    ],
)
def test_a_deposed_leader_is_told_to_stop_within_a_lease(text: str, answer: str, verdict: Verdict) -> None:
    assert judge("told", f"{LOST}{text}1 release a\n1 {answer}", promises=Promises(lease="renewed")) is verdict


@pytest.mark.parametrize(
    ("released", "until", "verdict"),
    [
        ("info stepped down", 28, Verdict.VALID),
        ("info stepped down", 34, Verdict.INVALID),
        ("info", 28, Verdict.INVALID),
    ],
)
def test_a_candidate_may_first_watch_an_abandoned_lease(released: str, until: int, verdict: Verdict) -> None:
    text = f"{HELD}1 release a\n1 {released}\n@ 20\n2 acquire a lease_ms=7000 wait_ms=20000\n@ {until}\n2 ok"
    assert judge("available", text, promises=Promises(lease="renewed")) is verdict


@pytest.mark.parametrize(
    ("text", "late"),
    [
        ("@ 11.5\n{callback}{resigns}", True),
        ("@ 4.5\n{callback}@ 20\n{resigns}", False),
        ("@ 8\n{resigns}@ 11.5\n{callback}", True),
        ("@ 4\n{resigns}@ 11.5\n{callback}", False),
        ("@ 4.5\n{resigns}3 acquire a\n3 ok\n@ 6\n{callback}", True),
    ],
)
def test_the_time_of_a_leaders_callback_is_judged_without_a_question(text: str, late: bool) -> None:
    events = script.events(
        LOST + text.format(callback="nemesis lost {}\n", resigns="2 release a\n2 ok resigned=true\n")
    )
    events = [replace(event, process=1, key="a") if event.f == "lost" else event for event in events]
    results = checker.check(events, ["told"], Options(promises=Promises(lease="renewed")))
    assert bool(results.violated) is late


def test_the_warning_about_an_exempted_overlap_names_the_promise_that_removes_the_exemption() -> None:
    events = script.events(HELD + fault("kill", "n1") + "2 acquire a\n2 ok\n")
    exempted = checker.check(events, ["mutual-exclusion"], Options(promises=Promises(survives=())))
    assert "`survives`" in exempted.warnings[0]
    assert checker.check(events, ["mutual-exclusion"], Options(promises=Promises())).verdict is Verdict.INVALID


def test_a_late_reply_does_not_make_an_earlier_grant_the_successor() -> None:
    assert judge("told", "2 acquire a\n@ 3\n" + HELD + "2 ok\n1 lost a\n1 fail held") is Verdict.VALID


@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        (HELD + "1 release a\n1 fail not-held", Verdict.INVALID),
        (HELD + "1 release a\n1 info\n1 release a\n1 fail not-held", Verdict.NOT_JUDGED),  # the first may work
        ("1 acquire a\n1 ok 1\n1 release a 1\n2 release a 1\n2 ok\n1 fail not-held", Verdict.NOT_JUDGED),
        (HELD + "@ 2.5\n1 release a\n1 fail not-held", Verdict.VALID),
        (HELD + fault("client-pause", "client-1") + "1 release a\n1 fail not-held", Verdict.NOT_JUDGED),
        (LOST + "1 release a\n1 ok", Verdict.INVALID),
        (LOST + "1 release a\n1 fail not-held", Verdict.VALID),
        (HELD + "1 release a\n1 ok", Verdict.VALID),
    ],
)
def test_a_release_says_what_it_did(text: str, verdict: Verdict) -> None:
    assert judge("answers", text) is verdict


def test_a_lost_reply_takes_no_lock_from_anybody() -> None:
    lost = HELD + fault("lose-reply", "n1")
    denied = lost + "1 release a\n1 fail not-held"
    assert judge("answers", denied) is Verdict.INVALID
    assert judge("answers", denied, promises=Promises(lease="session")) is Verdict.VALID, "its connection broke"
    assert judge("answers", lost + "1 lost a\n1 ok") is Verdict.NOT_JUDGED, "who only asks may be told to be careful"
    assert judge("answers", HELD + fault("pause", "n1") + "1 release a\n1 fail not-held") is Verdict.NOT_JUDGED


def test_what_stood_still_takes_no_lock_from_anybody() -> None:
    paused = HELD + "@ 0.1\n" + fault("pause", "n1") + "1 release a\n@ 1\n" + HEALED
    assert judge("answers", paused + "1 fail not-held") is Verdict.INVALID
    assert judge("answers", paused + "1 fail not-held", promises=Promises(lease="session")) is Verdict.VALID
    assert judge("answers", paused + "@ 2.5\n1 fail not-held") is Verdict.VALID, "its lease was over"
    assert judge("answers", paused.replace("pause", "kill") + "1 fail not-held") is Verdict.NOT_JUDGED


@pytest.mark.parametrize(("took_s", "verdict"), [(2, Verdict.VALID), (16, Verdict.INVALID)])
def test_a_time_limit_is_kept(took_s: int, verdict: Verdict) -> None:
    assert judge("timely", f"1 inspect a\n1 ok null\n1 acquire a wait_ms=3000\n@ {took_s}\n1 ok") is verdict
    assert judge("timely", f"1 acquire a wait_ms=3000\n@ {took_s}\n1 ok") is verdict


def test_who_waits_is_not_left_with_an_exception() -> None:
    waits = "1 inspect a\n1 ok null\n1 acquire a wait_ms=9000\n@ {}\n1 info raised TimeoutError: it took too long"
    assert judge("timely", waits.format(5)) is Verdict.INVALID
    assert judge("timely", waits.format(0.1)) is Verdict.VALID, "so it was refused"
    assert judge("timely", waits.format(9)) is Verdict.VALID, "so it gave up"


@pytest.mark.parametrize(
    ("option", "took_s", "verdict"),
    [("", 5, Verdict.INVALID), ("", 7.5, Verdict.VALID), (" cancel_ms=5000", 5, Verdict.VALID)],
)
def test_a_waiter_does_not_give_up_halfway(option: str, took_s: float, verdict: Verdict) -> None:
    assert judge("timely", f"1 acquire a wait_ms=9000{option}\n@ {took_s}\n1 info gave up") is verdict


ASKS = "1 inspect a\n1 ok null\n1 acquire a wait_ms={}\n"


@pytest.mark.parametrize(
    ("kind", "until_s", "took_s", "verdict"),
    [
        ("client-pause", 1, 10, Verdict.INVALID),
        ("client-pause", 1, 8.5, Verdict.VALID),
        ("client-pause", 3, 20, Verdict.VALID),
        ("pause", 1, 20, Verdict.VALID),
    ],
)
def test_who_stood_still_for_a_moment_may_be_late_by_that(
    kind: str, until_s: int, took_s: float, verdict: Verdict
) -> None:
    text = ASKS.format(3000) + fault(kind, "client-1") + f"@ {until_s}\n{HEALED}@ {took_s}\n1 ok"
    assert judge("timely", text) is verdict


@pytest.mark.parametrize(("at_s", "verdict"), [(7, Verdict.VALID), (9, Verdict.INVALID)])
def test_a_fault_excuses_nobody_who_was_late_before_it(at_s: int, verdict: Verdict) -> None:
    assert judge("timely", ASKS.format(3000) + f"@ {at_s}\n" + fault("kill", "n1") + "@ 30\n1 ok") is verdict


def test_a_session_can_be_let_go_before_its_client_has_heard_of_its_end() -> None:
    text = HELD + fault("client-pause", "client-1") + "@ 3\n2 acquire a\n2 ok\n@ 4\n" + HEALED + "1 release a\n1 ok"
    assert judge("answers", text, promises=Promises(lease="session")) is Verdict.NOT_JUDGED
    assert judge("answers", text, promises=Promises(lease="renewed")) is Verdict.INVALID


@pytest.mark.parametrize(
    "before",
    [
        "0 acquire b\n1 acquire b\n0 info gave up\n1 info gave up\n",
        'nemesis phase {"name": "main", "clients": 2}\n0 acquire b\n0 info gave up\n1 acquire b\n1 info gave up\n',
    ],
)
def test_a_fault_excuses_its_client_under_whatever_number_that_goes_on(before: str) -> None:
    """The numbers alone would fit a single client as well."""
    holds = before + "2 acquire b\n2 info gave up\n3 acquire a\n3 ok\n3 acquire b\n3 info gave up\n"
    for client, verdict in (("client-1", Verdict.VALID), ("client-0", Verdict.INVALID)):
        text = holds + fault("client-pause", client) + "@ 9\n4 acquire a\n4 ok"
        assert judge("mutual-exclusion", text, promises=Promises(lease="session")) is verdict


BUSY = 'nemesis busy {"ms": 4000}\n'


@pytest.mark.parametrize(
    ("claim", "lease", "text"),
    [
        ("timely", "ends", ASKS.format(9000) + "@ 5\n{}1 info raised TimeoutError: it took too long"),
        ("available", "ends", "@ 9\n2 acquire a wait_ms=5000\n@ 14\n{}2 info gave up"),
        ("available", "ends", "@ 9\n2 acquire a wait_ms=0\n2 fail held\n{}"),
        ("mutual-exclusion", "session", HELD + "@ 9\n2 acquire a\n2 ok\n{}"),
        ("mutual-exclusion", "renewed", HELD + "@ 9\n2 acquire a\n2 ok\n{}"),
        ("answers", "renewed", HELD + "@ 9\n{}1 release a\n1 fail not-held"),
        ("told", "session", HELD + "@ 9\n2 acquire a\n2 ok\n1 lost a\n1 fail held\n{}"),
    ],
)
def test_no_library_is_blamed_for_a_busy_machine(claim: str, lease: str, text: str) -> None:
    promises = Promises(lease=lease)  # type: ignore[arg-type]
    assert judge(claim, text.format(BUSY), promises=promises) is (Verdict.VALID if lease == "ends" else Verdict.UNKNOWN)
    assert judge(claim, text.format("") + "\n@ 30\n" + BUSY, promises=promises) is Verdict.INVALID


def test_a_busy_machine_excuses_no_more_than_it_can_have_caused() -> None:
    assert judge("mutual-exclusion", HELD + "@ 1\n" + BUSY + "2 acquire a\n2 ok") is Verdict.INVALID
    assert judge("timely", ASKS.format(3000) + "@ 13\n" + BUSY + BUSY + "1 ok") is Verdict.INVALID


def test_a_late_answer_that_starvation_explains_is_no_evidence_of_timeliness() -> None:
    late = ASKS.format(3000) + "@ 11\n{}1 ok"
    assert judge("timely", late.format("")) is Verdict.INVALID
    result = checker.check(script.events(late.format(BUSY)), ["timely"]).claims["timely"]
    assert (result.judged, result.exempted, result.findings) == (0, {"CPU starvation": 1}, ())


@pytest.mark.parametrize("answer", ["info killed", "fail not-held"])
def test_a_late_release_does_not_extend_a_fixed_lease(answer: str) -> None:
    text = HELD + "@ 1\n2 acquire a wait_ms=9000\n@ 14\n2 info abandoned\n@ 20\n1 release a\n1 " + answer
    assert judge("available", text) is Verdict.INVALID
    assert judge("available", text, promises=Promises(lease="renewed")) is Verdict.VALID


def test_a_late_release_extends_a_lost_grant_only_if_it_succeeds() -> None:
    text = HELD + "1 lost a\n1 ok\n@ 60\n2 acquire a wait_ms=0\n2 fail held\n@ 70\n1 release a\n1 "
    assert judge("available", text + "fail not-held", promises=Promises(lease="session")) is Verdict.INVALID
    assert judge("available", text + "ok", promises=Promises(lease="session")) is Verdict.VALID


WRITE = "{0} write a guarded=false\n{0} ok\n"


def test_an_update_that_an_earlier_holder_overwrites_is_lost() -> None:
    both = LOST + WRITE.format(2) + WRITE.format(1)
    assert judge("protects", both) is Verdict.INVALID
    assert judge("protects", both, outlive=True) is Verdict.VALID, "its lease was over"
    assert judge("protects", LOST + WRITE.format(1) + WRITE.format(2)) is Verdict.VALID
    assert judge("protects", LOST) is Verdict.UNKNOWN, "nobody wrote"


def test_two_clients_that_meet_after_a_fault_are_told_of_where_that_is_no_violation() -> None:
    options = Options(promises=Promises(lease="session"))
    after = fault("kill", "n1") + "2 acquire a\n2 ok\n"
    met = checker.check(script.events(HELD + after), ["mutual-exclusion"], options)
    assert met.verdict is Verdict.VALID
    assert met.warnings[0].startswith("a client acquired a lock that another had not released (1 time)")
    assert met.claims["mutual-exclusion"].exempted == {"closed connection": 1}
    apart = checker.check(script.events(HELD + "1 release a\n1 ok\n" + after), ["mutual-exclusion"], options)
    assert apart.warnings == ()


def test_a_fault_that_was_begun_and_skipped_excuses_until_it_is_undone() -> None:
    skipped = fault("kill", "n1") + 'nemesis kill {"fault": "f", "action": "skipped"}\n'
    second, session = "2 acquire a\n2 ok\n", Promises(lease="session")
    assert judge("mutual-exclusion", HELD + skipped + HEALED + second, promises=session) is Verdict.VALID
    assert judge("mutual-exclusion", skipped + HEALED + HELD + second, promises=session) is Verdict.INVALID
    assert judge("timely", ASKS.format(3000) + skipped + "@ 29\n" + HEALED + "1 ok") is Verdict.VALID
    assert judge("timely", ASKS.format(3000) + "@ 29\n1 ok") is Verdict.INVALID
