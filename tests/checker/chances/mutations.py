"""Gives single calls of a green history their wrong answers, and asks the whole checker for its verdict."""

import random
from functools import partial
from unittest import mock

from msgspec.structs import replace

import checker
from checker.chance_counts import ONE_HOLDER, TOKENS
from checker.chances.counting import CLAIMS, Counting
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules

UNUSED = 10**15


def judge_of(rules, wire=()):
    """Return a function that checks events by a run's rules, but only for the claims that chances are about."""
    counted = [claim for claim in rules.claims if any(claim in claims for claims in CLAIMS.values())]
    return partial(judging.judge, rules=Rules(tuple(counted), rules.options), wire=wire, parts=False)


def chances_in(events, judge):
    """Return the results of a history, and the calls that its count is the sum of."""
    with mock.patch.object(Counting, "by_fault", autospec=True, side_effect=Counting.by_fault) as counted:
        results = judge(events)
    return results, list(counted.call_args.args[0].chances())


def disagreements(events, judge, tried, seed=0, most=None):
    """Yield the chances whose wrong answer is not reported, and the blind ones whose is. `tried` counts both sorts."""
    results, chances = chances_in(events, judge)
    if results.violated:
        return
    sorts = {}
    for chance in {(one.guarantee, one.call.index, one.time_ns): one for one in chances}.values():
        sorts.setdefault((chance.guarantee, bool(chance.counted.chances)), []).append(chance)
    for (guarantee, is_chance), alike in sorts.items():
        for chance in random.Random(seed).sample(alike, min(len(alike), most or len(alike))):
            tried[guarantee, "chance" if is_chance else "blind"] += 1
            is_reported = not set(judge(mutated(events, chance)).violated).isdisjoint(CLAIMS[guarantee])
            if is_reported != is_chance:
                yield (
                    guarantee,
                    chance.counted,
                    chance.occasion and chance.occasion.kinds,
                    chance.grant.index,
                    chance.call.index,
                )


def mutated(events, chance):
    events = list(events)
    if chance.guarantee == ONE_HOLDER:
        return _granted(events, chance)
    answer = chance.call.completion
    if chance.guarantee == TOKENS:
        return _with_token(events, chance.call, chance.grant.token)
    outcome = {"type": "fail", "error": "held"} if answer.f == LOST else {"type": "ok", "error": None}
    events[answer.index] = replace(answer, value=None, **outcome)
    return events


def _granted(events, chance):
    """Turn a refusal into a grant, or grant a waiter its lock while it was held. It ends at once, to meet no other."""
    answer = events.pop(chance.call.completion.index)
    if answer.type != "ok":
        token = {} if chance.grant.token is None else {"token": UNUSED}
        handle = {"grant": UNUSED} if "grant" in (chance.grant.completion.value or {}) else {}
        answer = replace(answer, type="ok", error=None, value=token | handle)
    place = answer.index
    if chance.time_ns < answer.time:
        place = next(place for place, event in enumerate([*events, answer]) if event.time > chance.time_ns)
    answer = replace(answer, time=chance.time_ns)
    release = replace(answer, type="invoke", f="release", value={**chance.call.value, **(answer.value or {})})
    events[place:place] = answer, release, replace(release, type="info", value=None)
    return [replace(event, index=place) for place, event in enumerate(events)]


def _with_token(events, grant, token):
    uses = calls_by_grant(checker.History.of(events).by_key[grant.key])[grant.index]
    for event in (grant.completion, *(call.invoke for call in uses)):
        events[event.index] = replace(event, value={**event.value, "token": token})
    return events
