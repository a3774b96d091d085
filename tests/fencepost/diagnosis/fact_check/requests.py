"""The clauses about requests and replies, which the wire log must bear out."""

import math
import re
from itertools import pairwise

from tests.fencepost.diagnosis.fact_check.calls import changed_hands, is_between_grants
from tests.fencepost.diagnosis.fact_check.prose import that
from tests.fencepost.diagnosis.fact_check.run import label, lasts, seconds

_FATES = {"delayed": "held", "lost": "dropped", "answered with": "rejected"}
_REFUSALS = ("nil", "0", "false")


def check_title(title, run):
    """Check that the request which a case's title names met its fault."""
    if found := re.search(r": (the reply to )?([^,]+?) is (delayed|lost|answered with)", title):
        is_reply, name, fate = found.groups()
        messages = (run.sequel(one, "reply") if is_reply else one for one in run.sent(name=name))
        was_hit = any(run.sequel(one, _FATES[fate]) for one in messages)
        assert was_hit != ("did not take effect" in title), title
    for name in re.findall(r"is (?:paused|killed) after (?!the )([^,(]+)", title):
        assert any(label({"label": run.detail(one).get("request", "")}) == name.strip() for one in run.faults), title


def _answered_s(run, request):
    return run.arrival_s(run.sequel(request, "reply"))


def _has_failed(run, request, by_s=math.inf):
    return max(run.arrival_s(request), _answered_s(run, request)) >= by_s or bool(
        re.match(r"error|[45]\d\d$|E[A-Z]+$", run.reply(request))
    )


def _senders(run, name):
    """Return the calls that sent a request, or else whether one was sent in the background."""
    return [call for call in run.on_lock if run.during(call, name)] or bool(run.sent(end_s=run.shown_s, name=name))


def _is_last(run, call, name, reply=None):
    """Return whether a request was a call's last, apart from those that end a transaction or a connection."""
    sent = [one for one in run.during(call) if not re.match("COMMIT|ROLLBACK|UNWATCH|close|CLIENT", label(one))]
    return any(label(one) == name and reply in (None, run.reply(one)) for one in sent[-1:])


def _in_order(run, call, first, second):
    """Return the pairs of these requests that a call sent in this order."""
    pairs = ((one, two) for one in run.during(call, first) for two in run.during(call, second))
    return [(one, two) for one, two in pairs if one["index"] < two["index"]]


def _interleaved(run, client, check, act, sender, noun):
    pairs = (pair for call in run.made(noun, sender) for pair in _in_order(run, call, check, act))
    spans = [(run.arrival_s(one), run.arrival_s(two)) for one, two in pairs]
    return any(start <= run.start_s(one) <= run.end_s(one) <= end for one in run.grants(client) for start, end in spans)


def _intruded(run, name, client, holder):
    arrivals = filter(lambda time_s: time_s <= run.shown_s, map(run.arrival_s, run.sent(client, name=name)))
    return client != holder and any(run.holding(holder, time_s) for time_s in arrivals)


def _was_silent(run, client, length, session):
    times = [*map(seconds, run.sent(client, end_s=run.shown_s)), run.shown_s]
    is_declared = lasts(session, run.promises["session_timeout_s"])
    return is_declared and any(lasts(length, end - start) for start, end in pairwise(times))


def _trusted(run, client, lease, length):
    confirmed = [seconds(one) for one in run.sent(client) if not _has_failed(run, one, run.shown_s)]
    has_lease = any(lasts(lease, run.lease_s(grant)) for grant in run.grants(client, run.cited))
    return has_lease and lasts(length, run.start_s(run.cited[-1]) - confirmed[-1])


def _stopped_renewing(run, name, length_s):
    """The entry counts until the server's reply to the rival, which comes shortly before the end of its call."""
    sent = run.sent(run.client(run.cited[0]), end_s=run.shown_s)
    has_failed = any(label(one) == name and _has_failed(run, one) for one in sent)
    return has_failed and abs(run.shown_s - seconds(sent[-1]) - float(length_s)) < 0.2


def _crossed(run, client, second, first, *replies):
    pairs = ((one, two) for one in run.sent(client, name=first) for two in run.sent(client, seconds(one), name=second))
    shared = ((one, two) for one, two in pairs if one is not two and one["connection"] == two["connection"])
    return any((run.reply(one), run.reply(two)) == replies for one, two in shared)


def _arrived_late(run, name, client):
    late = ((call, run.arrival_s(one)) for call in run.made("release", client) for one in run.during(call, name))
    return any(call < grant for call, time_s in late for grant in run.holding(client, time_s))


def _removers(run):
    return {client for client, kind, _ in run.traces if kind == "removal"}


def _removed(run, client, file, start_s, end_s):
    removals = (
        one for one in run.sent(client, start_s, end_s) if re.match(f"(unlink|rename|rmdir) {file}", label(one))
    )
    return [one for one in removals if not _has_failed(run, one)]


def _removed_unwritten(run, client, file):
    fills = f"write {file}", f"create {file}/", f"mkdir {file}/"
    others = (grant for grant in run.grants(among=run.cited) if str(run.client(grant)) != str(client))
    writes = ((grant, one) for grant in others for one in run.during(grant) if label(one).startswith(fills))
    return any(_removed(run, client, file, run.start_s(grant), run.arrival_s(one)) for grant, one in writes)


def _was_refused(run, call, name):
    return any(run.reply(one) in _REFUSALS for one in run.during(call, name))


def _was_executed(run, call, name):
    return any(run.arrival_s(one) < math.inf for one in run.during(call, name))


def _after_failure(run, call, failed, then=None):
    return any(_has_failed(run, one, run.end_s(call)) for one, _ in _in_order(run, call, failed, then))


def _lease_aged(run, call, lease=None, age=None):
    sent = run.during(call)
    ages_s = [seconds(sent[-1]) - seconds(one) for one in sent if re.search("grant|create", label(one))]
    if any(re.search("keepalive|renew", label(one)) for one in sent) or not ages_s or ages_s[-1] < run.lease_s(call):
        return False
    return not lease or (lasts(lease, run.lease_s(call)) and lasts(age, ages_s[-1]))


def _slept(run, call, name):
    sent = run.during(call)
    gaps = zip(sent, [*map(seconds, sent[1:]), run.end_s(call)], strict=False)
    return any(label(one) == name and until_s - seconds(one) > 2 for one, until_s in gaps)


def _after_limit(run, call):
    return run.sent(run.client(call), run.start_s(call) + run.asked(call, "wait_ms") / 1000, run.end_s(call))


CLAUSES = {
    # Where
    "{request} in (?:a contended )?{call}": lambda run, name, noun: any(
        run.during(one, name) for one in run.made(noun)
    ),
    "{request} in the background": lambda run, name: any(
        not any(one in run.during(call) for call in run.ends) for one in run.sent(name=name)
    ),
    "sent {request}": _senders,
    r"called (\w+) on ([^\s,]+)": lambda run, *words: _senders(run, " ".join(words)),
    "sent {request}, the last request of {client}'s {call}": lambda run, name, client, noun: [
        call for call in run.made(noun, client) if _is_last(run, call, name)
    ],
    "sent {request}, after the lock had changed hands": lambda run, name: any(
        changed_hands(run, one["client"].removeprefix("client-"), seconds(one)) for one in run.sent(name=name)
    ),
    r"went on after {request} got the reply (\w+)": lambda run, name, reply: [
        call for call in run.on_lock if _is_last(run, call, name, reply)
    ],
    "went on after {request} was refused": that(_was_refused),
    r"went on after (\w+) returned False": lambda run, name: any(stack[0][2] == name for *_, stack in run.traces),
    "removed another client's lock file": lambda run: any(
        _removers(run) - {f"client-{run.client(grant)}"} for grant in run.grants(among=run.cited)
    ),
    "which succeeded while another acquire held the lock": that(is_between_grants),
    # The requests of one call
    "sent no request|without sending a request": that(lambda run, call: run.wire and not run.during(call)),
    "changed nothing": that(lambda run, call: all(run.reply(one) in _REFUSALS for one in run.during(call))),
    "without any successful write": that(
        lambda run, call: all(run.reply(one) != "OK" for one in run.during(call, "SET"))
    ),
    "{request} was refused": that(_was_refused),
    r"(?:its last request, |after )?{request},? got the reply (\w+)": that(_is_last),
    "its last request, {request}, failed": that(
        lambda run, call, name: (
            _is_last(run, call, name) and _has_failed(run, run.during(call, name)[-1], run.end_s(call))
        )
    ),
    "after {request} had failed": that(_after_failure),
    "after {request} had failed, {client}'s {call} sent {request}": lambda run, failed, client, noun, then: [
        call for call in run.made(noun, client) if _after_failure(run, call, failed, then)
    ],
    "the server executed {request}, its reply did not arrive, and {call} sent it again": lambda run, name, noun: any(
        run.reply(one) and _answered_s(run, one) > seconds(two)
        for call in run.made(noun)
        for one, two in _in_order(run, call, name, name)
    ),
    "had got as far as (.+?)(?=, and )": that(
        lambda run, call, names: all(_was_executed(run, call, name) for name in names.split(", "))
    ),
    "{request} was not confirmed": that(lambda run, call, name: not _was_executed(run, call, name)),
    "its lease of {time} was created {time} earlier, and never renewed": that(_lease_aged),
    "whose lease expired during the wait": that(_lease_aged),
    r"sent (\d+) more requests after its time limit": that(
        lambda run, call, count: len(_after_limit(run, call)) == int(count)
    ),
    "sent {request}, and did not try again soon after the (?:release|holder's grant had ended)": that(_slept),
    "without another {request}": that(
        lambda run, call, name: all(seconds(one) < run.end_s(call) - 0.5 for one in run.during(call, name))
    ),
    "waited {time} for the reply to {request}": that(
        lambda run, call, length, name: any(
            lasts(length, min(_answered_s(run, one), run.end_s(call)) - seconds(one)) for one in run.during(call, name)
        )
    ),
    "(?:removed|tried to remove) a lock file that another client was using": that(
        lambda run, call: f"client-{run.client(call)}" in _removers(run)
    ),
    r"removed (\S+), so the two holders locked different files of that name": that(
        lambda run, call, file: _removed(run, run.client(call), file, run.start_s(call), run.end_s(call))
    ),
    # The requests of several calls
    "{request} from {client} (?:reached the server|succeeded) while {client} held the lock": _intruded,
    "{client} acquired the lock between {request} and {request} of {client}'s {call}": _interleaved,
    "{client} sent no request for {time}, although its session lasts {time}": _was_silent,
    "{client} trusted its lease of {time}, although the server had confirmed no request of the last {time}": _trusted,
    r"after {request} failed in the background, the holder sent no request for (\S+) s": _stopped_renewing,
    "{client} sent {request} on a connection on which the reply to another call's {request} was still unread; the"
    r" replies were (\w+) and (\w+)": _crossed,
    "{request} of {client}'s earlier release arrived after it had acquired the lock again": _arrived_late,
    r"{request} of {client} got the reply (\w+) after the lock had changed hands": lambda run, name, client, reply: any(
        run.reply(one) == reply and changed_hands(run, client, seconds(one)) for one in run.sent(client, name=name)
    ),
    r"{client} removed (\S+) before the client that created it wrote to it": _removed_unwritten,
    "{client} removed the lock that {client} was acquiring": lambda run, client, victim: any(
        _removed(run, client, "", run.start_s(grant), run.end_s(grant)) for grant in run.grants(victim, run.cited)
    ),
    r"{client} removed (\S+), which {client} had created": lambda run, client, file, victim: any(
        _removed(run, client, file, seconds(one), run.shown_s) for one in run.sent(victim) if file in label(one)
    ),
    "{request} succeeded for {client}, although the holder's file existed": lambda run, name, client: any(
        not _has_failed(run, one) and run.holding(None, run.arrival_s(one)) for one in run.sent(client, name=name)
    ),
}
