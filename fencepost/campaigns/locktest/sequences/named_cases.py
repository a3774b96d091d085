"""Test cases that are sequences of actions with a name: nesting, threads, forks, exceptions and several readers.

They run even if the lock does not promise to support their action, so that its user learns of the limit.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, USAGE
from fencepost.campaigns.locktest.cases.case_scenario import Case, Script
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.locktest.sequences import actions, scripts
from fencepost.campaigns.locktest.sequences.model import traits_of


class _Named(NamedTuple):
    """It runs if the lock has the traits in `needs`, without the moves that are not possible."""

    name: str
    title: str
    moves: str
    needs: tuple[str, ...] = ()


_USAGES = (
    _Named("reuse", "acquire again after a refusal", "1acq-0acq-1rel-0obj-0acq-0rel", ("refuses",)),
    _Named("nested", "the holder acquires again and releases once", "0acq-0nst-1acq-0rel", ("nests",)),
    _Named(
        "second-object",
        "the holder acquires through a second client object",
        "0acq-0ins-1acq-0rel",
        ("nests", "instance"),
    ),
    _Named("threads", "a second thread or task acquires", "0acq-0thr-1acq-0rel", ("thread",)),
    _Named("exception", "the critical section raises an exception", "0acq-0exc-1acq-1rel", ("raise",)),
    _Named("fork-exit", "a forked child leaves the critical section", "0acq-0fex-1acq-0rel", ("fork",)),
    _Named("fork-acquire", "a forked child acquires", "0acq-0frk-1acq-0rel", ("fork",)),
    _Named("cancel-wait", "a waiting acquire is cancelled", "1acq-0can-1rel-1acq-1rel", ("cancel",)),
)
_READERS = (
    _Named("readers-first-leaves", "the first reader releases, and the other stays", "0shr-1shr-0rel", ("shared",)),
    _Named("readers-second-leaves", "the second reader releases, and the other stays", "0shr-1shr-1rel", ("shared",)),
    _Named(
        "readers-late-release",
        "a reader releases after its lease, when another client reads",
        "0shr-ttl-1acq-1rel-1shr-0chk-0ren-0rel",
        ("shared", "fixed lease"),
    ),
)


def cases(subject: LockUnderTest) -> Iterator[Case]:
    traits = traits_of(subject)
    for named in (one for one in (*_USAGES, *_READERS) if traits.issuperset(one.needs)):
        course = list(actions.played(traits, actions.parse(actions.PREFIX + named.moves)))
        writer = scripts.Writer(subject, course, wary=False)
        script = writer.script
        title = named.title
        start = len(script.steps)
        for before, move, after in course:
            writer.play(f"s{len(script.steps) - start + 1}", before, move, after)
            if move.action.promise in subject.adapter.safe_for:  # the user may have meant less by that word
                title += f" (the adapter's `safe_for` has `{move.action.promise}`)"
        writer.finish()
        if not subject.blocks:
            _number_releases(script)
        if cancels := "cancel" in named.needs:
            script.require(requirements.cancelled)
        row, event = (NO_FAULT, "readers") if named in _READERS else (USAGE, None)
        case = script.case(named.name, row, title, event=event, waiver=writer.waiver, optional=cancels)
        yield case.reusing_objects() if "obj" in named.moves else case


def _number_releases(script: Script) -> None:
    """Give the releases of probes the next number, so that the steps have the ids of these cases' stored runs."""
    ids = {f"release-s{number}": f"s{number + 1}" for number in range(len(script.steps))}
    for place, step in enumerate(script.steps):
        after = tuple(ids.get(signal, signal) for signal in step.after)
        script.steps[place] = replace(step, id=ids.get(step.id or "", step.id), after=after)
