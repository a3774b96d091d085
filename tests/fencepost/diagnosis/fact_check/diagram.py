"""Checks that each call and request of a sequence diagram has its time and lane, and its bands of holders.

Its other rows and all its words are those of the picture, which `picture` checks.
"""

from tests.fencepost.diagnosis.fact_check.run import label, seconds


def check(diagram, run):
    clients = [int(name.split()[1]) if name != "other clients" else None for name in diagram["clients"]]
    times = [row["time"] for row in diagram["rows"]]
    assert times == sorted(times)
    for row in diagram["rows"]:
        said = f"{seconds(row):.3f} s  {row['text']}"
        assert row["general"] or _is_of_client(row, clients[row["lane"]], run), said
        assert all(run.holding(clients[lane], seconds(row)) for lane in row["holders"]), f"holders at {said}"


def _is_of_client(row, client, run):
    words, time_s = row["text"].replace(":", "").split(), seconds(row)
    if row["arrow"] == "reply":
        return time_s in (run.arrival_s(run.sequel(one, "reply")) for one in run.sent(client))
    if row["arrow"]:
        alike = (one for one in run.sent(client) if label(one).split()[0] == words[0])
        return any(time_s in (run.arrival_s(one), seconds(one)) for one in alike)
    if words[0] == "calls":
        return time_s in map(run.start_s, run.made(words[1], client, run.ends))
    return row["text"] == "lease may end" or time_s in map(run.end_s, run.made(words[0], client, run.ends))
