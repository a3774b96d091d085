"""Checks that the calls which a safety entry marks are enough for the checker to report its violation again."""

from dataclasses import replace

import checker
from checker.claims import replica_digests
from checker.lock.grant_intervals import calls_by_grant
from checker.unknown_outcomes import settle
from fencepost.results.entries.bug_entry import PROOF
from fencepost.runs.analysis import judging


def marked(entry):
    """Return the events behind the lines that a reader sees marked in a summary."""
    brief = entry.brief
    lines = zip(brief.marked_steps, brief.evidence, strict=True)
    return {index for line, evidence in lines if line.startswith(PROOF) for index in evidence.events}


def settled(history, options):
    """Return the history with the outcomes that `lockd`'s own log gives to calls without an answer."""
    return settle(history, options.evidence).history if options.settle and options.evidence else history


def check(entry, history, options, wire=()):
    """Raise AssertionError unless the marked calls violate the claim, with and without their grants' other calls.

    Any two grants overlap if the release between them is left out, so the first alone would prove little.
    """
    if not entry.safety:
        return
    # That claim needs the nodes' logs too. If those contradict each other, it cites no call, and must fail without any.
    is_of_nodes = entry.claim == replica_digests.CLAIM
    evidence = options.evidence if is_of_nodes else None
    proof, rules = marked(entry), judging.Rules((entry.claim,), replace(options, evidence=evidence, coverage={}))
    uses = (calls_by_grant(calls, ("release", "renew")) for calls in history.by_key.values())
    own = {call.index for of_key in uses for grant in proof for call in of_key.get(grant, ())}
    for calls in (proof, proof | own):
        findings = judging.judge(_only(calls, history, options), rules, wire, parts=False).claims[entry.claim].findings
        again = [finding for finding in findings if finding.verdict is checker.Verdict.INVALID]
        cited = {call.index for finding in again for call in finding.operations}
        cited.update(*(finding.details.renewals for finding in again))
        is_proven = again if is_of_nodes and not entry.clients else cited.intersection(entry.wrong)
        assert is_proven, f"the calls {sorted(calls)} do not prove: {entry.sentence}"


def _only(calls, history, options):
    """Return the history with all faults and these calls. Other calls become notes, so that positions stay."""
    events = list(history.events)
    for call in (call for call in history.operations if call.index not in calls):
        for event in filter(None, (call.invoke, call.completion)):
            events[event.index] = checker.Event(event.index, event.time, "nemesis", "info", "omitted")
    kept = [call for call in settled(history, options).operations if call.index in calls]
    return checker.History(events, kept, {one.key: [call for call in kept if call.key == one.key] for one in kept})
