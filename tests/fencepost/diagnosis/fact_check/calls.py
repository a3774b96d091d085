"""The clauses about clients and their calls."""

import math
import re

from tests.fencepost.diagnosis.fact_check.prose import that
from tests.fencepost.diagnosis.fact_check.run import lasts, quotes, seconds, value
from tests.fencepost.diagnosis.fact_check.seen import RESULTS

#: The checker shortens a lease by the error that it allows a clock.
CLOCK_ERROR = 0.02
_CALLER = r"client \d+(?: \([^)]*\))?"
_KINDS = (
    "two holders|too many holders|writer not alone|stale token|stuck lock|no recovery|late recovery|timeout not kept"
    "|unexpected exception|unnoticed loss|wrong answer|crashed process|lost (?:grant|release|renewal|lock)"
    "|lease did not end|lease ended early|partial outage|replicas diverged|served without a majority|token went back"
    "|not linearizable|stale read|node did not rejoin|stalled service|unexpected result|success without a majority"
    "|nodes disagree|waiter overtaken|logged error|missing token|invalid state"
)


def _grants_of(run, caller):
    """Return the cited grants of a caller such as "client 1 (thread 2)"."""
    said = {word: int(number) for word, number in re.findall(r"(\w+) (\d+)", caller.lower())}
    grants = (one for one in run.grants(said["client"], run.cited) if said.get("token") in (None, run.token(one)))
    return [one for one in grants if said.get("thread") in (None, run.asked(one, "thread"))]


def _overlap(run, rival, holders, left):
    def was_held(caller, second):
        grants = set(_grants_of(run, caller)) & set(run.holding(None, run.end_s(second))) - {second}
        return any(not left or has_left(run, grant, run.end_s(second), left) for grant in grants)

    return any(all(was_held(one, second) for one in holders.split(" and ")) for second in _grants_of(run, rival))


def has_left(run, grant, time_s, left):
    """Return whether that much of a lease was left. It began during the grant's call, or during a renewal."""
    left_s = 0 if "under" in left else float(left.split()[0]) / (1000 if "ms" in left else 1)
    for call in (grant, *run.uses(grant, "renew")):
        lease_s = run.lease_s(call) or run.lease_s(grant)
        if run.start_s(call) - lease_s * CLOCK_ERROR - 0.051 <= time_s + left_s - lease_s <= run.end_s(call) + 0.051:
            return True
    return False


def _stale_token(run, client, stale, other, higher):
    earlier = [one for one in run.grants(other, run.cited) if run.token(one) == int(higher) > int(stale)]
    later = [one for one in run.grants(client, run.cited) if run.token(one) == int(stale)]
    return any(run.end_s(first) <= run.end_s(second) for first in earlier for second in later)


def _granted_s(run, grant):
    """Return when the server got a grant's last request, or else when its client was told."""
    return min([run.end_s(grant), *map(run.arrival_s, run.during(grant)[-1:])])


def changed_hands(run, client, time_s, rival=None):
    """Return whether another caller was granted the lock after this client, and before a time."""
    own = [_granted_s(run, grant) for grant in run.grants(client, run.cited) or run.grants(client)]
    return bool(own) and any(min(own) < run.end_s(grant) <= time_s for grant in run.grants(rival))


def _after_loss(run, noun, client, rival):
    calls = run.made(noun, client, run.ends)
    return [one for one in calls if changed_hands(run, client, run.end_s(one), rival)]


def losses(run, client=None):
    """Return each grant of a client with an answer that shows its loss: a denial, or a rival's grant."""
    denials = [one for one in run.on_lock if run.error(one) == "not-held"] + list(filter(run.is_ok, run.made("lost")))
    own = ((grant, one) for one in denials for grant in run.holding(run.client(one), run.start_s(one)))
    rivals = ((grant, one) for one in run.grants() for grant in run.holding(client, run.end_s(one)) if grant != one)
    return [pair for pair in (*own, *rivals) if client is None or run.client(pair[0]) == int(client)]


def _lost_renewal(run, client, lease, later):
    renewals = ((one, answer) for grant, answer in losses(run, client) for one in run.uses(grant, "renew"))
    confirmed = ((one, answer) for one, answer in renewals if run.is_ok(one) and lasts(lease, run.lease_s(one)))
    return any(lasts(later, run.end_s(answer) - run.end_s(one)) for one, answer in confirmed)


def _period(run, start, end):
    """Return the calls on the lock between two times, at which calls began and ended."""
    first = [run.start_s(call) for call in run.ends if lasts(start, run.start_s(call))]
    last = [run.end_s(call) for call in run.ends if lasts(end, run.end_s(call))]
    return first and last and [one for one in run.on_lock if first[0] <= run.start_s(one) <= run.end_s(one) <= last[-1]]


def _every_call_failed(run, noun, client, start, end):
    calls = run.made(noun, None if client == "" else client, _period(run, start, end))
    return not any(map(run.is_ok, calls)) and calls


_TASKS = {
    "acquire a free lock": "acquire",
    "renew a lock": "renew",
    "release a lock": "release",
    "check whether a lock is held": "lost",
}


def _kept_failing(run, clients, nodes, task, length):
    """Each of them has failed in that time, and the last caller has not succeeded on its key."""
    last, start_s = run.cited[-1], run.shown_s - float(length.split()[0])
    calls = [call for call in run.ends if run.events[call]["f"] == _TASKS[task]]
    failed = [call for call in calls if not run.is_ok(call) and run.end_s(call) >= start_s]
    named = set(map(int, clients.split(", "))) if clients else run.nodes_in(nodes)
    since = (call for call in calls if start_s + 0.1 < run.start_s(call) and call < last)
    own = (call for call in since if run.client(call) == run.client(last))
    served = [call for call in own if run.is_ok(call) and run.events[call]["key"] == run.events[last]["key"]]
    has_all = named <= set(map(run.client if clients else run.node, failed))
    return has_all and last in failed and not served and start_s <= run.start_s(run.cited[0]) + 0.1 and [last]


def _no_grant_for(run, length):
    """The period ends with the last cited call. Its start depends on the time that the checker allows for an expiry."""
    start_s = run.shown_s - float(length.split()[0]) + 0.051
    return run.start_s(run.cited[0]) <= start_s and not any(
        start_s < run.end_s(one) < run.shown_s for one in run.grants()
    )


def _is_free(run):
    """Return whether each holder had begun to release the lock, been killed, or outlived its lease."""
    killed = {target for fault in run.earlier_faults if fault["f"] == "client-kill" for target in run.targets(fault)}
    held = (one for one in run.holding(None, run.shown_s - 1e-6) if f"client-{run.client(one)}" not in killed)
    return all(run.end_s(one) + run.lease_s(one) < run.shown_s for one in held)


def _partial_outage(run, count, noun, length, others):
    first = min(one for one in run.made(noun, among=run.cited) if not run.is_ok(one))
    period = [call for call in run.ends if first <= call and run.last(call)["index"] <= run.shown]
    failed = run.made(noun, among=period)
    if any(run.is_ok(call) or run.error(call) == "held" for call in failed):
        return False
    kinds = re.split(", | and ", others) if others else ()
    worked = all(any(map(run.is_ok, run.made(other[:-1], among=period))) for other in kinds)
    return worked and len(failed) == int(count) and lasts(length, run.shown_s - run.start_s(first))


def _raised(run, call, error):
    return quotes(error, run.error(call))


def _named(run, client, noun, other_lock=None):
    elsewhere = [call for call in run.ends if call <= run.shown and run.events[call]["key"] != run.key]
    return run.made(noun, client, elsewhere if other_lock else None)


def _of_process(run, client, what, labels=None):
    f = {"exit": "client-kill", "garbage collection": "drop"}.get(what, "fork")
    events = (one for one in run.events[: run.shown] if one["f"] == f)
    own = [one for one in events if f"client-{client}" in (one["process"], *value(one).get("targets", ()))]
    names = labels.split(", ") if labels else ()
    return any(all(run.sent(client, seconds(one), name=name) for name in names) for one in own)


def is_between_grants(run, call):
    grants = run.grants(among=run.cited)
    return min(map(run.start_s, grants)) <= run.end_s(call) and run.start_s(call) <= max(map(run.end_s, grants))


def _followed(run, *name):
    return [call for call in _named(run, *name) if is_between_grants(run, call)]


def _succeeded_late(run, client, noun, late):
    def is_late(call):
        leased = (one for one in run.made("acquire", client) + run.made("renew", client) if one < call)
        last = max(filter(run.is_ok, leased))
        return lasts(late, run.start_s(call) - run.end_s(last) - run.lease_s(last))

    return any(run.is_ok(call) and is_late(call) for call in run.made(noun, client))


def _was_woken(run, call, client):
    ahead = (one for one in run.made("acquire", client) if one < call and not run.is_ok(one))
    return run.is_ok(call) and any(abs(run.end_s(one) - run.end_s(call)) < 0.5 for one in ahead)


def _spent_wait(run, client, waited_s, kept_s, lease):
    """The entry counts from the server's replies, which come shortly before the ends of the calls."""
    lost = ((one, answer) for one, answer in losses(run, client) if lasts(lease, run.lease_s(one)))
    spans = ((run.took_s(one), run.end_s(answer) - run.end_s(one)) for one, answer in lost)
    return any(abs(waited - float(waited_s)) < 0.2 > abs(kept - float(kept_s)) for waited, kept in spans)


def _ended_early(run, grant, by_s=math.inf):
    """Return whether another cited call can have been decided within `by_s` before the end of a grant's lease."""
    earliest_s, latest_s = (time_s + run.lease_s(grant) for time_s in (run.start_s(grant), run.end_s(grant)))
    others = (call for call in run.cited if call > grant or run.end_s(call) > run.end_s(grant))
    return grant in run.cited and any(
        earliest_s - by_s <= run.end_s(one) and run.start_s(one) < latest_s for one in others
    )


def _overtaken(run, later):
    pairs = ((one, other) for one in run.cited for other in run.grants() if run.end_s(other) < run.end_s(one))
    return any(lasts(later, run.start_s(other) - run.start_s(one)) for one, other in pairs)


def _crashed(run, name, text):
    exits = (one["says"] for one in map(value, run.of("exit")) if name in (one.get("node"), one.get("client")))
    exits = [*exits, *(one for probe in run.of("ready") if f"\n{name} " in (one := value(probe).get("error", "")))]
    return any(all(quotes(part, says + run.logs.get(name, "")) for part in text.split(": ")) for says in exits)


def _crossed(run, rival, holder):
    renewals = (one for grant in _grants_of(run, holder) for one in run.uses(grant, "renew") if run.is_ok(one))
    return any(
        run.start_s(one) < run.end_s(grant) < run.end_s(one) for one in renewals for grant in _grants_of(run, rival)
    )


def _stale_read(run, node):
    read = max(run.cited, key=run.end_s)
    tokens = (run.token(call) or run.asked(call, "token") or 0 for call in run.cited if run.last(call)["index"] < read)
    return run.node(read) == node and max(tokens) > run.token(read)


def _was_settled(run, client, noun, called, time, token):
    calls = (call for call in run.made(noun, client) if lasts(called, run.start_s(call)))
    endings = (run.settled[call] for call in calls if run.last(call)["type"] in ("info", "invoke"))
    return any(
        ending[:2] == ("ok", int(token)) and lasts(time, ending[2]) if token else ending[0] == "fail"
        for ending in endings
    )


def _step(run, name):
    return [call for call in run.cited if name in (None, run.asked(call, "step"))][-1:]


def _wait_s(run, call):
    return (run.asked(call, "wait_ms") or 0) / 1000


def _was_cancelled(run, client, noun):
    return [call for call in run.made(noun, client) if run.asked(call, "cancel_ms") is not None]


def _is_last_word(run, call):
    return not any(call < grant and run.end_s(grant) < run.shown_s for grant in run.grants())


def _outlived(run, client, lease, length):
    """Return whether the lock was refused this long after a grant, with no grant or renewal in between."""
    later = [call for call in run.ends if run.events[call]["key"] == run.key]
    for grant in (one for one in run.grants(client) if lasts(lease, run.lease_s(one))):
        changed = min((call for call in later if call > grant and run.is_ok(call)), default=math.inf)
        refusals = (call for call in later if grant < call < changed and run.last(call)["type"] != "ok")
        if any(lasts(length, run.end_s(call) - run.end_s(grant)) for call in refusals):
            return True
    return False


def _ended_with(run, client, noun, result):
    last = max(run.cited, key=lambda call: (run.last(call)["time"], call))
    if run.last(last)["type"] == "info":
        return [call for call in run.made(noun, client, [last]) if _raised(run, call, result)]
    kind, error = next(ending for start, ending in RESULTS.items() if re.match(start, result))
    calls = (call for call in run.made(noun, client, [last]) if re.fullmatch(kind, run.last(call)["type"]))
    return [call for call in calls if error is None or re.fullmatch(error, run.error(call))]


CLAUSES = {
    f"(?:{_KINDS})(?=:)": lambda _: True,
    r"key '(\S+)'": lambda run, key: key == run.key,
    r"(\d+) holders": lambda run, permits: int(permits) == run.promises["permits"],
    # Holders
    f"({_CALLER}) acquired {{lock}} again while it still held it(?:, with (.+?) of its lease left)?": (
        lambda run, client, left: _overlap(run, client, client, left)
    ),
    f"({_CALLER}) acquired {{lock}} while ({_CALLER}) renewed it, and both succeeded": _crossed,
    "{node} reported an old holder of {lock}": _stale_read,
    f"({_CALLER}) acquired {{lock}} while (.+?) held it(?:, with (.+?) of its lease left)?": _overlap,
    r"{client} acquired {lock} with the stale token (\d+), after (?:{client} had held it with )?token (\d+)"
    r"(?: had been issued)?": _stale_token,
    r"token (\d+) was (?:issued|granted) twice": lambda run, token: (
        list(map(run.token, run.grants())).count(int(token)) > 1
    ),
    "{client} renewed {lock} after losing it to {client}": lambda run, *clients: any(
        map(run.is_ok, _after_loss(run, "renew", *clients))
    ),
    "{client} was told that its release succeeded, but {client} held the lock": lambda run, *clients: any(
        map(run.is_ok, _after_loss(run, "release", *clients))
    ),
    "{client} had lost {lock} to {client}": lambda run, *clients: _after_loss(run, "lost", *clients),
    "was told that it still held it": that(lambda run, call: run.error(call) == "held"),
    "was still leading more than a lease later": that(
        lambda run, call: changed_hands(run, run.client(call), run.end_s(call) - run.lease_s(run.cited[0]))
    ),
    "{client} was told that it did not hold the lock, although it should have": lambda run, client: any(
        answer in run.cited and answer not in run.grants() for _, answer in losses(run, client)
    ),
    "{client} was refused a lock that no other client had requested": lambda run, client: any(
        run.client(call) == client and run.error(call) == "held" for call in run.cited
    ),
    "{client} was alive, and lost its lock without any fault": lambda run, client: (
        losses(run, client) and not run.earlier_faults
    ),
    "{client} lost the lock within {time} of its grant": lambda run, client, length: any(
        lasts(length, run.end_s(answer) - run.end_s(grant)) for grant, answer in losses(run, client)
    ),
    "{client}'s renewal for {time} was confirmed, but {time} later its lock was gone": _lost_renewal,
    r"{client} waited (\S+) s for the lock, and then kept it for at most (\S+) s of its lease of {time}": _spent_wait,
    "less than a second was left of the lease of {client}'s acquire": lambda run, client: [
        grant for grant in run.grants(client) if _ended_early(run, grant, 1) and not run.uses(grant, "renew")
    ],
    "{client} acquired the lock without a fencing token": lambda run, client: [
        grant for grant in run.grants(client, run.cited) if run.token(grant) is None
    ],
    "a second release of the same lock: frees the lock of the client that now holds it:"
    " TWO CLIENTS HOLD IT": lambda run: losses(run) and any(run.uses(grant, "release")[1:] for grant in run.grants()),
    "whose lease began before the wait": that(_ended_early),
    "the overlapping grant followed a release by another thread or child of {client}": lambda run, client: _followed(
        run, client, "release"
    ),
    r"(?:the overlapping grant followed )?{client}'s (exit|release in a forked child)(?: \((.+)\))?": _of_process,
    "earlier, {client}'s {call} had succeeded {time} after its lease ended": _succeeded_late,
    "after which another client got the lock": that(is_between_grants),
    "a waiter was overtaken by one that asked {time} later": _overtaken,
    # Outages
    "the lock should have been free": _is_free,
    "no acquire succeeded for at least {time}": _no_grant_for,
    "an acquire failed": lambda run: not run.is_ok(run.cited[-1]),
    rf"(?:clients? ([\d, ]*\d)|the clients of {{nodes}}) failed to ({'|'.join(_TASKS)}) for {{time}}": _kept_failing,
    "no (acquire)() succeeded after healing, from {time} to {time}": _every_call_failed,
    "{call} hung from {time} to {time}": lambda run, noun, *times: _every_call_failed(
        run, noun, run.client(run.cited[-1]), *times
    ),
    r"for the last (\S+) s there was no fault or other holder; the client was replaced": lambda run, length: (
        _is_free(run) and not run.active(run.shown_s - float(length) + 0.1, run.shown_s)
    ),
    r"all (\d+) {call}s in {time} failed(?:, while (.+) succeeded)?": _partial_outage,
    "a lock had been granted since the last fault": lambda run: run.calls(
        "acquire", "ok", run.earlier_faults[-1]["index"], run.shown
    ),
    "{client}'s lease of {time} had not ended {time} after its grant": _outlived,
    "no acquire succeeded after {client}'s {call} was cancelled": lambda run, *name: any(
        _is_last_word(run, call) for call in _was_cancelled(run, *name)
    ),
    r"(\S+) crashed(?: after logging)?: (.+)": _crashed,
    r"(\S+) ((?:exited with|was terminated by) .+|is dead)": _crashed,
    # One call
    r"the nodes' log shows that {client}'s {call}, called at {time},"
    r" (?:had no effect|took effect by {time}, with token (\d+))": (_was_settled),
    "(?:answered |did the last I/O of |was the last line of )?{client}'s {call}( of another lock)?": _named,
    "did the last I/O of {client}'s (release in a forked child)": _of_process,
    "was cancelled in {client}'s {call}": _was_cancelled,
    "kept {client}'s {call} waiting": lambda run, *name: [one for one in _named(run, *name) if run.took_s(one) > 1],
    "{call} failed": lambda run, noun: [one for one in run.made(noun, among=run.cited) if not run.is_ok(one)],
    "{call} reported success": lambda run, noun: list(filter(run.is_ok, run.made(noun))),
    "an acquire with a time limit of {time}": that(lambda run, call, limit: lasts(limit, _wait_s(run, call))),
    "an acquire without a time limit": that(lambda run, call: _wait_s(run, call) < 0),
    r"(?:the step (\S+)|step \d+) expects [\w-]+(?: within \S+s)?": _step,
    '{client}\'s {call} ended with "(.+?)"(?=; |$)': _ended_with,
    "(?:that )?took {time}": that(lambda run, call, length: lasts(length, run.took_s(call))),
    "raised after {time}$": that(
        lambda run, call, length: _raised(run, call, "raised") and lasts(length, run.took_s(call))
    ),
    r"(?:the last error: )?(raised .+?)(?=, after .* got the reply|; \S+ was not confirmed|$)": that(_raised),
    r"it got an error \((.+)\)": that(_raised),
    "had not returned": that(lambda run, call: _raised(run, call, "no answer")),
    "(gave up)": that(_raised),
    "(?:the result )?was refused": that(lambda run, call: run.last(call)["type"] == "fail"),
    "failed": that(lambda run, call: not run.is_ok(call)),
    "(?:which |the acquire then )?(?:succeeded|reported success)": that(lambda run, call: run.is_ok(call)),
    "succeeded when {client}, ahead of it, stopped waiting": that(_was_woken),
    "after the lock had changed hands": that(lambda run, call: changed_hands(run, run.client(call), run.end_s(call))),
    "{time} after its time limit": that(lambda run, call, late: lasts(late, run.took_s(call) - _wait_s(run, call))),
    "also after the (?:release|holder's grant had ended)": _is_free,
    "the critical section raised an exception, and leaving it": lambda run: [
        call for call in run.made("release") if run.asked(call, "raises")
    ],
    r"{client}'s campaign ended without calling stopped\(\): it raised (.+)": lambda run, client, error: any(
        error in value(run.last(call)).values() for call in run.ends if run.client(call) == int(client)
    ),
}
