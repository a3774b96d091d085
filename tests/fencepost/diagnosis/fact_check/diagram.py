"""Checks that each row of a sequence diagram is an event of its time and lane, and its bands of holders."""

import contextlib
import re

from tests.fencepost.diagnosis.fact_check import seen
from tests.fencepost.diagnosis.fact_check.run import ROUNDING_S, label, lasts, quotes, seconds, value

_RESULTS = {
    **dict.fromkeys(("granted", "succeeded", "no"), "ok"),
    "refused": "held",
    "yes": "held",
    "not the holder": "not-held",
}
_FATES = {"delayed": "held", "lost": "dropped", "not executed": "rejected"}


def check(diagram, run):
    clients = [int(name.split()[1]) for name in diagram["clients"]]
    times = [row["time"] for row in diagram["rows"]]
    assert times == sorted(times)
    for place, row in enumerate(diagram["rows"]):
        time_s = seconds(row)
        said = f"{time_s:.3f} s  {row['text']}"
        if row["general"]:
            assert _is_general(row, diagram["rows"][:place], run), said
        else:
            assert _is_of_client(row, clients[row["lane"]], run), said
        assert all(run.holding(clients[lane], time_s) for lane in row["holders"]), f"holders at {said}"


def _is_general(row, above, run):
    text, time_s = row["text"], seconds(row)
    if found := re.fullmatch(r"(\d+) holders at once", text):
        return len(row["holders"]) <= int(found[1]) <= len(run.holding(None, time_s))
    if found := re.fullmatch(r"\((?:last (\d+) lines repeated (\d+) more times|(\d+) lines omitted: .*)\)", text):
        since = above[-1]["time"]
        events = sum(since <= one["time"] <= row["time"] for one in (*run.events, *run.wire.values()))
        return bool(found[3]) or "omitted" in above[-1]["text"] or int(found[1]) * int(found[2]) <= events
    healings = (run.stage(fault, "heal") for fault in run.faults)
    for event in (*run.faults, *(one for one in healings if "action" in value(one)), *run.of("leader")):
        with contextlib.suppress(AssertionError):
            (seen.report_line if event["f"] == "leader" else seen.fault_line)(time_s, text, event, run)
            return True
    return False


def _is_of_client(row, client, run):
    text, time_s = row["text"], seconds(row)
    messages = [one for one in run.wire.values() if (one["time"], one["client"]) == (row["time"], f"client-{client}")]

    def is_recorded(name, kind):
        return any(one["kind"] == kind and name in (label(one), f"{label(one)} ({one['node']})") for one in messages)

    if row["arrow"]:
        name, late, _ = text.partition(" arrives ")
        return is_recorded(name, "delivered" if late else row["arrow"])
    if found := re.match(r"(?:request|reply) '(.*)' is (delayed|lost|not executed)", text):
        return is_recorded(found[1], _FATES[found[2]])
    if found := re.fullmatch(r"calls (\S+)", text):
        return time_s in map(run.start_s, run.made(found[1], client, run.ends))
    if found := re.fullmatch(r"(\S+): (.*?)(?:(?<=granted) for (\S+ s))?", text):
        ended = (call for call in run.made(found[1], client, run.ends) if run.end_s(call) == time_s)
        return any(_has_result(run, call, found[2], found[3]) for call in ended)
    if text == "has died without a release":
        return any(
            run.start_s(one) == time_s and run.error(one) in ("killed", "died") for one in run.made("end", client)
        )
    if text == "is told that it has lost the lock":
        return any(run.end_s(one) == time_s and run.is_ok(one) for one in run.made("lost", client))
    if text == "lease ends":
        leased = (call for grant in run.grants(client) for call in (grant, *run.uses(grant, "renew")))
        return any(
            run.start_s(one) + 0.98 * run.lease_s(one) <= time_s <= run.end_s(one) + run.lease_s(one) + ROUNDING_S
            for one in leased
        )
    return text == "may have lost the lock" and bool(run.holding(client, time_s))


def _has_result(run, call, result, lease):
    ending = run.error(call) or run.last(call)["type"]
    is_right = _RESULTS[result] == ending if result in _RESULTS else quotes(result, ending)
    return is_right and (not lease or lasts(lease, run.lease_s(call)))
