"""Parses a workload's `steps`, and fills in what a step leaves out.

An acquire takes the workload's lease and wait. A call on a lock uses its client's latest acquire, and that acquire's
key. The completed steps are what a run stores, so a replay does not depend on these defaults.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from checker.operations import UNLIMITED
from cluster.libraries.adapter_metadata import Adapter
from fencepost.scenario.nemesis import read_node, read_signals, read_trigger
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import COUNT_MAX, SEED_MAX
from fencepost.scenario.syntax.yaml_document import Fields, InvalidValueError, Item, one_of
from workloads import step_results
from workloads.scripted_steps import ACTIONS
from workloads.spec import ANSWER, LEAD, WAIT, Step, WorkloadSpec

#: The arguments that a step can pass to its operation.
VALUE_FIELDS = ("lease_ms", "wait_ms", "abandon_ms", "token", "grant", "data", "guarded", "shared")
#: The boolean ones among them.
SWITCHES = ("guarded", "shared")
STEP_FIELDS = ("at", "client", "do", "key", "lease", "wait", "value", "grant", "when", "lose", "id", "after", "retry")
REPEAT_FIELDS = ("until", "turns", "hold")
USAGE_FIELDS = ("thread", "child", "instance", "reuse", "cancel", "callback_raises", "slow_files")
STORY_FIELDS = ("node", "needs", "expect", "within", "must_serve")
#: The fields of a step that no client takes.
_CUE_FIELDS = ("id", "do", "after", "at", "when", "node")
LANES_MAX = 200
CLIENTS_MAX = 10_000
#: The adapters' methods whose action has another name.
METHODS = {
    "held": "lost",
    "lock": "acquire",
    "campaign": "acquire",
    "acquire_shared": "acquire",
    "lock_shared": "acquire",
    "resign": "release",
    "failing_body": "raise",
}
VERBS = (*ACTIONS, *METHODS, LEAD, WAIT)
_SHARED = ("acquire_shared", "lock_shared")
#: The actions that need no earlier acquire.
WITHOUT_GRANT = ("acquire", "inspect", "read", "drop")


def read_steps(item: Item, adapter: Adapter | None) -> tuple[Step, ...]:
    """Return the steps as they are written. An omitted key is empty."""
    return item.each("steps of clients", partial(_step, adapter=adapter))


def completed(spec: WorkloadSpec) -> tuple[Step, ...]:
    """Return the workload's steps with their defaults. What has no default stays empty, for validation to report."""
    written = [_prefixed(step, spec.prefix) for step in spec.steps or ()]
    keys = {step.key for step in written if step.key} or {spec.key_name(1)}
    only_key = keys.pop() if len(keys) == 1 else ""
    first_named = next((position for position, step in enumerate(written) if step.key), 0)
    steps: list[Step] = []
    for step in written:
        if not step.is_call:
            steps.append(step)
            continue
        position = _acquire_of(step, steps)
        if position is None:
            keyed = replace(step, key=step.key or only_key, borrows_key=len(steps) < first_named)
            steps.append(_with_times(keyed, spec))
            continue
        acquire = steps[position]
        grant = acquire.grant or f"steps[{position}]"
        steps[position] = replace(acquire, grant=grant)
        steps.append(replace(_with_lease_of(acquire, step), grant=grant, key=step.key or acquire.key))
    return tuple(steps)


def _with_lease_of(acquire: Step, step: Step) -> Step:
    """Return a renewal with its acquire's lease as the default. Without one, the checker could not rely on it."""
    if step.do != "renew":
        return step
    return replace(step, value=tuple({"lease_ms": dict(acquire.value)["lease_ms"], **dict(step.value)}.items()))


def _prefixed(step: Step, prefix: str) -> Step:
    if not step.key or step.key.startswith(prefix):
        return step
    return replace(step, key=prefix + step.key)


def _with_times(step: Step, spec: WorkloadSpec) -> Step:
    if step.do != "acquire":
        return step
    value = {"lease_ms": spec.lease_ms, "wait_ms": spec.wait_ms, **dict(step.value)}
    return replace(step, value=tuple(value.items()))


def _acquire_of(step: Step, earlier: Sequence[Step]) -> int | None:
    """Return the position of the acquire whose grant the step uses, or None."""
    if step.do in WITHOUT_GRANT and not (step.do == "drop" and step.grant):
        return None
    acquires = {position: one for position, one in enumerate(earlier) if one.do == "acquire" and not one.turns}
    if step.grant is not None:
        by_grant = [position for position, one in acquires.items() if one.grant == step.grant]
        by_id = [position for position, one in acquires.items() if one.id == step.grant]
        return max(by_grant or by_id, default=None)
    if {"token", "grant"} & dict(step.value).keys():
        return None
    own = [position for position, one in acquires.items() if one.client == step.client and step.key in ("", one.key)]
    in_thread = [position for position in own if _caller(earlier[position]) == _caller(step)]
    return max(in_thread or own, default=None)


def _caller(step: Step) -> tuple[int, int]:
    return step.thread or 0, step.child


def _step(item: Item, adapter: Adapter | None) -> Step:
    fields = item.fields(STEP_FIELDS + REPEAT_FIELDS + USAGE_FIELDS + STORY_FIELDS)
    verb = fields.need("do", partial(_verb, adapter=adapter), "", f"one of {', '.join(VERBS)}")
    is_call = verb not in (LEAD, WAIT)
    for name in () if is_call else [name for name in fields.items if name not in _CUE_FIELDS]:
        remedy = f"only {', '.join(_CUE_FIELDS)}: no client takes it"
        fields.document.add_problem(fields.path_of(name), f"this field on a {verb} step", remedy)
    results = partial(_results, verb)
    return Step(
        at_ns=fields.get("at", value_parsers.time_ns, 0),
        client=fields.need("client", _client, 0, "the number of a client, from 0") if is_call else 0,
        do=METHODS.get(verb, verb),
        key=fields.get("key", value_parsers.text("a key"), ""),
        value=_arguments(fields, verb),
        grant=fields.get("grant", value_parsers.text("a name for the grant"), None),
        when=fields.get("when", read_trigger, None),
        lose=fields.get("lose", one_of(("request", "reply")), None),
        id=fields.get("id", value_parsers.text("a name for the step"), None),
        after=fields.get("after", read_signals, ()),
        retry_ns=fields.get("retry", value_parsers.duration_ns, 0),
        thread=fields.get("thread", lambda number: number.integer(0, LANES_MAX), None),
        child=fields.get("child", lambda number: number.integer(1, LANES_MAX), 0),
        instance=fields.get("instance", lambda number: number.integer(0, LANES_MAX), 0),
        reuse=fields.get("reuse", Item.boolean, False),
        cancel_ms=fields.get("cancel", value_parsers.duration_ms, None),
        callback_raises=fields.get("callback_raises", Item.boolean, False),
        slow_files_ms=fields.get("slow_files", value_parsers.duration_ms, 0),
        until=fields.get("until", read_signals, ()),
        turns=fields.get("turns", lambda number: number.integer(1, COUNT_MAX), 0),
        hold_ns=fields.get("hold", value_parsers.time_ns, 0),
        node=fields.get("node", read_node, None),
        needs=fields.get("needs", results, ()) if verb else (),
        expect=fields.get("expect", results, ()) if verb else (),
        must_serve=fields.get("must_serve", Item.boolean, False),
        within_ns=fields.get("within", value_parsers.duration_ns, 0),
    )


def _client(item: Item) -> int:
    return item.integer(0, CLIENTS_MAX - 1)


def _results(verb: str, item: Item) -> tuple[str, ...]:
    yes, no, *_ = words = step_results.words(METHODS.get(verb, verb))
    if verb == "lost":  # the same call as `held`, but the opposite question
        yes, no = no, yes
    synonyms = {"yes": yes, "true": yes, "no": no, "false": no, ANSWER: step_results.ANSWERED}

    def result(word: Item) -> str:
        return synonyms.get(word.name().lower()) or one_of(words)(word)

    return item.each("results", result) if item.is_list() and not item.is_empty() else (result(item),)


def _verb(item: Item, adapter: Adapter | None) -> str:
    if item.name() == "token":
        raise InvalidValueError(item.found(), "no such step: every acquire already asks for its token")
    verb = one_of(VERBS)(item)
    method = "acquire_shared" if verb in _SHARED else verb
    methods_known = adapter is not None and adapter.form in ("calls", "context") and not adapter.may_have_more
    # The call would be skipped, and the run would pass without having tested it.
    if adapter and methods_known and method in ("held", "acquire_shared") and method not in adapter.can:
        raise InvalidValueError(f"{verb}, which {adapter.name} does not define", "that method in the adapter")
    return verb


def _arguments(fields: Fields, verb: str) -> tuple[tuple[str, int | bool], ...]:
    """Return the operation's value: `value`, with what `lease`, `wait` and the verb add to it."""
    value: dict[str, int | bool] = fields.get("value", _value, {})
    for name, parse, actions in (
        ("lease", value_parsers.lease_ms, ("acquire", "renew")),
        ("wait", value_parsers.duration_ms, ("acquire",)),
    ):
        if name not in fields:
            continue
        path = fields.path_of(name)
        if verb and METHODS.get(verb, verb) not in actions:
            remedy = f"it only with {' or '.join(actions)} (`at` delays a step)"
            fields.document.add_problem(path, f"this field on a {verb} step", remedy)
        elif f"{name}_ms" in value:
            fields.document.add_problem(path, f"both this field and value.{name}_ms", "one of them")
        else:
            value[f"{name}_ms"] = fields.get(name, parse, 1)
    if verb in _SHARED:
        value["shared"] = True
    return tuple((name, value[name]) for name in VALUE_FIELDS if name in value)


def _value(item: Item) -> dict[str, int | bool]:
    fields = item.fields(VALUE_FIELDS)
    return {name: fields.get(name, partial(_argument, name), 0) for name in VALUE_FIELDS if name in fields}


def _argument(name: str, item: Item) -> int | bool:
    if name in SWITCHES:
        return item.boolean()
    return item.integer(UNLIMITED if name == "wait_ms" else 0, SEED_MAX)
