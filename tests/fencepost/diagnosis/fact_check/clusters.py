"""The clauses about nodes, faults and elections."""

import math
import re
from itertools import pairwise, permutations

from tests.fencepost.diagnosis.fact_check.calls import has_left, losses
from tests.fencepost.diagnosis.fact_check.prose import that
from tests.fencepost.diagnosis.fact_check.run import (
    FAULTS,
    MONITOR_LAG_S,
    RESTARTS,
    SIZE,
    has_size,
    lasts,
    quotes,
    seconds,
    value,
)

_KINDS = {
    "killed, losing unsynced data": "disk-lose-unsynced",
    "killed": "kill",
    "paused": "pause",
    "stopped": "stop",
    "unreachable for clients": "client-partition",
    "delayed": "delay",
    "dropping packets": "loss",
    "duplicating messages": "duplicate",
    "reset": "reset",
}


def check_title(title, run):
    """Check that the faults in a case's title had begun by the violation, and hit a node of the role that it names.

    The node's name is not checked: in a replay, it comes from a stand-in for the cluster.
    """
    if "before this fault" in title:
        assert not [one for one in run.earlier_faults if one["f"] != "client-kill"], title
    if re.search("before this fault|did not take effect", title):
        return
    for role in re.findall(r"the (leader|follower) ", title):
        hit = ((node, fault) for fault in run.earlier_faults for node in run.targets(fault))
        assert any(_led(run, *one) == (role == "leader") for one in hit), title
    earlier = {fault["f"].removeprefix("client-") for fault in run.earlier_faults}
    for kind in earlier:
        title = re.sub(FAULTS.get(kind, kind), "", title)
    for kind in {fault["f"] for fault in run.faults} - earlier:
        assert not re.search(FAULTS.get(kind, kind), title), f"the {kind} came later"


def _led(run, node, fault):
    return run.leaders(end_s=seconds(fault))[-1:] == [node]


def _of_kind(run, kind, nodes):
    """Return the faults of a kind before the violation, at whose start the node that is marked as the leader led."""
    leaders = re.findall(r"([\w-]+)(?:, | \()the leader", nodes)
    faults = (fault for fault in run.earlier_faults if fault["f"] == _KINDS.get(kind, kind))
    return [fault for fault in faults if all(_led(run, node, fault) for node in leaders)]


def _hit(run, nodes, kind):
    return [fault for fault in _of_kind(run, kind, nodes) if run.targets(fault) == run.nodes_in(nodes)]


def _cut(run, nodes, verb, others):
    outbound = {(node, other) for node in run.nodes_in(nodes) for other in run.nodes_in(others)}
    inbound = {link[::-1] for link in outbound}
    said = outbound if "send" in verb else inbound if "receive" in verb else outbound | inbound
    return [fault for fault in _of_kind(run, "partition", nodes) if said <= run.cuts(fault)]


def _of_clients(run, kind, clients, nodes):
    ends = {*clients.split(", "), *run.nodes_in(nodes)}
    return [fault for fault in _of_kind(run, kind, nodes) if {end for link in run.cuts(fault) for end in link} == ends]


def _cut_from_majority(run, nodes):
    faults = _of_kind(run, "partition", nodes)
    return [fault for fault in faults if all(run.is_minority(node, [fault]) for node in run.nodes_in(nodes))]


def _jumped(run, nodes, direction, size_s, is_set_right):
    jump_ns = float(size_s) * 1e9 * (-1 if direction == "back" or is_set_right else 1)
    faults = (one for one in _hit(run, nodes, "clock") if abs(run.detail(one).get("jump", 0) / jump_ns - 1) < 1e-5)
    return [fault for fault in faults if not is_set_right or run.stage(fault, "heal")["index"] < run.shown]


def _is_calm(run):
    if not run.cited:
        return not run.faults or " led term " not in run.verdicts  # such a violation has no time
    spans = ((run.stage(one, "injected")["index"], run.stage(one, "heal", "healed")["index"]) for one in run.faults)
    return not any(start < run.shown < end for start, end in spans)


def can_have_decided(run, call, node):
    """Return whether a node was the call's contact or a leader by then, and was running."""
    if node is None:
        return True
    for fault in run.faults:
        is_down = fault["f"] in ("kill", "pause") and node in run.targets(fault)
        if (
            is_down
            and run.stage(fault, "injected")["index"]
            < call
            <= run.last(call)["index"]
            < run.stage(fault, "heal")["index"]
        ):
            return False
    if node in run.leaders(end_s=run.end_s(call) + MONITOR_LAG_S):
        return True
    return run.may_have_served(node) if run.roams else node == run.node(call)


def _confirmed(run, node, noun, client=None):
    return [call for call in run.made(noun, client) if run.is_ok(call) and can_have_decided(run, call, node)]


def _all_grants(run):
    return run.grants(among=[call for call in run.ends if call <= run.shown])


def _granted(run, node, client):
    return [call for call in run.grants(client, _all_grants(run)) if can_have_decided(run, call, node)]


def _later_tokens(run, grant):
    return [run.token(one) for one in _all_grants(run) if run.end_s(one) > run.end_s(grant)]


def _went_back(run, node, token, higher):
    wrong = [one for one in _granted(run, node, None) if run.token(one) == int(token)]
    right = [one for one in _all_grants(run) if run.token(one) == int(higher or token) >= int(token)]
    return any(run.end_s(first) < run.end_s(second) for first in right for second in wrong)


def _after_confirming(run, fault, delay, node):
    writes = (*_granted(run, node, None), *_confirmed(run, node, "release"))
    if delay:
        return any(lasts(delay, seconds(fault) - run.end_s(call)) for call in writes)
    return any(seconds(fault) <= run.end_s(call) and call < run.stage(fault, "injected")["index"] for call in writes)


def _while_alone(run, node, calls):
    return [call for call in calls if run.is_minority(node, run.active(run.end_s(call), run.end_s(call)))]


def _answered_alone(run, node, client=None, noun=None):
    calls = run.made(noun, client) if noun else run.on_lock
    answered = (call for call in calls if run.last(call)["type"] != "info" and can_have_decided(run, call, node))
    return _while_alone(run, node, answered)


def _reached_only(run, node, noun, others):
    others = run.nodes_in(others or "")
    lost = (run.unreachable(node, run.active(run.start_s(one), run.end_s(one))) for one in _confirmed(run, node, noun))
    return any(others.isdisjoint(nodes) and len(nodes) + len(others) + 1 == run.size for nodes in lost)


def _restarts(run, node):
    faults = (one for one in run.faults if one["f"] in RESTARTS and node in run.targets(one))
    return [seconds(healed) for one in faults if (healed := run.stage(one, "heal"))["index"] <= run.shown]


def _took_over(run, node, restarted):
    since_s = min(_restarts(run, node) if restarted else map(seconds, run.faults), default=run.shown_s)
    return node in run.leaders(since_s, run.shown_s + MONITOR_LAG_S)


def _contradicted(run, node, restarted, client, noun):
    if noun == "grant":
        answers = [answer for _, answer in losses(run, client)]
    else:
        released = min(_confirmed(run, None, noun, client), default=run.shown)
        answers = [call for call in run.made("acquire") if call > released and run.error(call) == "held"]
    return node in map(run.node, answers) and (not restarted or bool(_restarts(run, node)))


def _stayed_at(run, node, client, noun, position, others, reached):
    read = sorted((one["node"], one["position"]) for one in value(run.of("replicas")[-1])["readings"])
    ahead = min(dict(read)[other] for other in run.nodes_in(others))
    return _contradicted(run, node, "", client, noun) and dict(read)[node] == int(position) < int(reached) == ahead


def _others_refused(run, nodes):
    refusals = (one for one in run.events if "held" in (one.get("error"), value(one).get("answer")))
    return run.nodes_in(nodes) <= {one.get("node") for one in refusals if one["key"] == run.key}


def _granted_beside(run, rival, holder):
    """Return whether the lock was refused after a rival's grant, before the first holder's release had ended."""
    refusals = [
        one
        for one in run.events
        if "held" in (one.get("error"), value(one).get("answer")) and one.get("key") == run.key
    ]
    for grant, second in losses(run, holder):
        released_s = min(map(run.end_s, run.uses(grant, "release")), default=math.inf)
        if second in run.grants(rival) and any(run.end_s(second) < seconds(one) < released_s for one in refusals):
            return True
    return False


def _missed(run, node, noun):
    writes = _all_grants(run) if noun == "grant" else _confirmed(run, None, noun)
    own = (fault for fault in run.earlier_faults if node is None or node in run.targets(fault))
    return any(one["index"] < call < run.stage(one, "heal")["index"] < run.shown for one in own for call in writes)


def _leader_changed(run):
    return len(set(run.leaders(end_s=run.shown_s + MONITOR_LAG_S))) > 1


def _another_lease_ended(run):
    changes = sorted((*run.calls("acquire", "ok"), *run.made("release", among=run.ends)))
    by_key = sorted(((run.events[call]["key"], run.events[call]["f"]) for call in changes), key=lambda one: one[0])
    return _leader_changed(run) and any(one == two and one[1] == "acquire" for one, two in pairwise(by_key))


def _only_clocks(run):
    during = (run.active(run.end_s(grant), run.end_s(answer)) for grant, answer in losses(run))
    return any({fault["f"] for fault in faults} - {"client-kill"} == {"clock"} for faults in during)


def _unserved(run, step, node, length):
    calls = [call for call in run.ends if run.asked(call, "step") == step and run.node(call) == node]
    return calls and not run.grants(among=calls) and lasts(length, run.shown_s - run.start_s(calls[0])) and calls


def _healed_before(run, length, time_s):
    """Return the ends of the faults that came this long before a time."""
    ends = (run.stage(fault, stage) for fault in run.earlier_faults for stage in ("heal", "healed"))
    return [end["index"] for end in ends if lasts(length, time_s - seconds(end))]


def _resumed(run, client, length):
    served = run.made(run.events[run.cited[-1]]["f"], client, filter(run.is_ok, run.ends))
    first = [call for call in served if call > run.cited[-1]][:1]
    return any(_healed_before(run, length, run.end_s(call)) for call in first)


def _is_verdict(run, text):
    return quotes(text[1:], run.verdicts)


CLAUSES = {
    # Faults
    r"(?:under load, )?(?:after the )?([a-z-]+) and restart of {nodes}": lambda run, kind, nodes: [
        fault for fault in _hit(run, nodes, kind) if run.stage(fault, "heal")["index"] < run.shown
    ],
    r"(?:under load, )?(?:after the )?([a-z-]+) of {nodes}": lambda run, kind, nodes: _hit(run, nodes, kind),
    f"(?:links of )?{{nodes}} (?:was|were) ({'|'.join(_KINDS)})": _hit,
    "{nodes} (?:was|were) hit by the fault ([a-z-]+)": _hit,
    r"\((\w+)\)": that(lambda run, fault, change: run.detail(fault).get("change") == change),
    r"\(new connections are accepted\)": that(lambda run, fault: run.detail(fault).get("connect") == "accepted"),
    rf"\({SIZE}\)": that(has_size),
    r"(?:after the )?([a-z-]+) between (client-\d+(?:, client-\d+)*) and {nodes}": _of_clients,
    "a partition separated {nodes} (from) {nodes}": _cut,
    r"the leader changed more often than allowed: (\d+) times, with a limit of (\d+)": lambda run, count, limit: (
        int(limit) < int(count) < len(run.leaders())
    ),
    "a command ran on {nodes}": lambda run, nodes: _hit(run, nodes, "command"),
    "{nodes} lost power": lambda run, nodes: _hit(run, nodes, "power-cut"),
    "before `(.+?)`": that(lambda run, fault, call: run.detail(fault).get("before") == call),
    "(?:(?:after the )?partition in which )?{nodes} (?:is|was|cannot|could not) (cut off from|send to|receive from)"
    " {nodes}": _cut,
    "{nodes} (?:was|were) cut off from a majority": _cut_from_majority,
    r"(?:the clocks? of )?{nodes}(?:'s clock)? jumped (forward|back) by (\S+) s(, after being set back)?": _jumped,
    "(?:the clocks? of )?{nodes}(?:'s clock)? (?:was|were) skewed": lambda run, nodes: _hit(run, nodes, "clock"),
    r"(\d+) (?:more|earlier)": lambda run, count: 3 + int(count) <= len(run.earlier_faults),
    "(?:{time} after|as) (?:it|{server}) confirmed": that(_after_confirming),
    "during the lease": that(lambda run, fault: seconds(fault) < run.end_s(run.cited[0]) + run.lease_s(run.cited[0])),
    "under load": lambda run: run.clients > 1,
    "no fault was active|long after the fault had ended": _is_calm,
    "no fault had occurred": lambda run: not run.earlier_faults,
    "no fault was more than a short delay for this client": lambda run: all(
        run.targets(one).isdisjoint({f"client-{run.client(run.cited[-1])}", run.node(run.cited[-1])})
        or seconds(run.stage(one, "healed")) - seconds(run.stage(one, "injected")) < 2
        for one in run.earlier_faults
    ),
    "at a moment that the history does not show": lambda run: not run.cited,
    "the only fault was a shift of the clock of {nodes}": lambda run, nodes: (
        _hit(run, nodes, "client-clock") == run.earlier_faults != []
    ),
    "the lease followed a node's wall clock, whose shift was the nodes' only fault until then": _only_clocks,
    "the (?:lock was missing|tokens began again) after the restart of all nodes": lambda run: (
        sum(bool(_restarts(run, node)) for node in run.names) == run.size
    ),
    "the (?:lock was missing|tokens began again) after the restart of the store {nodes} and of all nodes": (
        lambda run, store: all(_restarts(run, node) for node in run.names) and run.nodes_in(store)
    ),
    "the lease followed the store's wall clock, whose shift was the only fault until then": _only_clocks,
    # Elections and outages
    "{node} took over( after its restart)?": _took_over,
    "the new leader answered without (?:it|a write that the old one had confirmed)": _leader_changed,
    "leases ended under the leader that had granted them, but this one passed to a new leader": _another_lease_ended,
    "no leader other than {node} was seen": lambda run, node: any(
        _led(run, node, fault) and set(run.leaders(seconds(fault), run.shown_s)) <= {node} for fault in run.subject
    ),
    r"(for \S+ s no client was served, although .+)": _is_verdict,
    "{node} did not stay up after its restart": lambda run, node: any(
        re.search(rf"{node} (is dead|exited|was)", str(value(one))) for one in (*run.of("ready"), *run.of("exit"))
    ),
    r"in the step (\S+), a client of {node} got no lock for {time}": _unserved,
    "after a fault had ended": lambda run: any(fault["index"] < run.cited[-1] for fault in run.earlier_faults),
    "(no fault explains that)": _is_verdict,
    "a majority was up, and the lock promises to survive the fault of {nodes}": lambda run, nodes: (
        2 * len(run.nodes_in(nodes)) < run.size
    ),
    r"(the limit is \S+ s(?: \(assumptions\.\w+\))?)": _is_verdict,
    "service resumed for {client} only {time} after healing": _resumed,
    # Answers
    "the first holder had (.+?) of its lease left.*": lambda run, left: any(
        has_left(run, grant, run.end_s(rival), left) for grant, rival in permutations(run.grants(among=run.cited), 2)
    ),
    "{server} confirmed the lock to {client}, and(?: the cluster)?": _granted,
    "{server} confirmed {client}'s release, and(?: the cluster)?": lambda run, node, client: _confirmed(
        run, node, "release", client
    ),
    "also granted it to {client}": that(
        lambda run, grant, rival: any(
            grant in run.holding(None, run.end_s(one)) for one in {*run.grants(rival)} - {grant}
        )
    ),
    "then denied it": that(
        lambda run, grant: "not-held" in map(run.error, run.uses(grant, "release") + run.uses(grant, "renew"))
    ),
    "still refused the lock": that(lambda run, call: any(one > call and run.error(one) == "held" for one in run.cited)),
    "granted its token again": that(lambda run, grant: run.token(grant) in _later_tokens(run, grant)),
    r"then granted token (\d+)": that(lambda run, grant, token: int(token) in _later_tokens(run, grant)),
    r"{server} granted token (\d+) (?:a second time|after token (\d+))": _went_back,
    "{node} granted the lock to {client} while it was cut off": lambda run, node, client: _while_alone(
        run, node, _confirmed(run, node, "grant", client)
    ),
    "{node} confirmed (?:a|the) {call} while it was (?:being )?cut off(?: from a majority)?": lambda run, node, noun: (
        _while_alone(run, node, _confirmed(run, node, noun))
    ),
    "{node} (?:answered|confirmed) {client}'s {call} while it was cut off": _answered_alone,
    "{node} gave a definite answer, although it could reach no majority": _answered_alone,
    "{node} confirmed the {call} while it could reach (?:no other node|only {nodes})": _reached_only,
    "{client}'s {call} reported success while {node} was cut off": lambda run, client, noun, node: _while_alone(
        run, node, _confirmed(run, node, noun, client)
    ),
    "either {node} confirmed it alone, or the client took an error for a success; no reply was recorded": (
        lambda run, node: any(
            not run.reply(one) for call in _answered_alone(run, node) for one in run.during(call)[-1:] or [None]
        )
    ),
    "the lock was granted to {client} although the cluster still had {client}'s grant": _granted_beside,
    "{node} had missed the {call}, and the wrong answer followed its return": _missed,
    "returned after the {call}": lambda run, noun: _missed(run, None, noun),
    "{node}(, after its restart,)? answered as if {client}'s {call} had not happened": _contradicted,
    "the state of {node}() lacks {client}'s {call}": _contradicted,
    r"the state of {node} lacks {client}'s {call}:"
    r" it stayed at position (\d+), while {nodes} reached (\d+)": _stayed_at,
    "{nodes} refused the lock until its holder released it": _others_refused,
    # Only a whole checker, or `lockd`'s own log, can bear these out. They must be the checker's verdict.
    r"((?:entry \d+|broken invariant): .+)": _is_verdict,
    r"((?:key '\w+'|all keys together)[:,] .+)": _is_verdict,
    r"lock (\w+): (.+)": lambda run, key, text: f"key '{key}': {text}" in run.verdicts,
    r"no client holds lock (\S+), but it could not be acquired": lambda run, key: (
        f"'{key}'" in run.verdicts and key == run.key and not run.is_ok(run.cited[-1])
    ),
    r"(log entry \d+ is .+), but its client was told that the call had no effect": lambda run, text: (
        _is_verdict(run, text) and run.last(run.cited[-1])["type"] == "fail"
    ),
    r"(token (\d+) was (?:granted|released), but no node has applied that \w+)": lambda run, text, token: (
        _is_verdict(run, text) and int(token) in (run.token(run.cited[-1]), run.asked(run.cited[-1], "token"))
    ),
}
