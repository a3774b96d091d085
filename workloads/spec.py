"""The workload section of a scenario, as data."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any

from cluster.trigger_spec import Trigger
from workloads.similar_keys import ALIKE, PLAIN, similar_name

#: In a step's `until`: its acquire was refused, rather than ended by an error.
ANSWER = "answer"
#: The steps that no client takes: making a node the leader, and marking a moment for others to wait for.
LEAD, WAIT = "lead", "wait"


@dataclass(frozen=True, slots=True)
class Step:
    """One scripted call of one client, made no earlier than `at_ns`.

    `value` is the operation's value, such as lease_ms and wait_ms. `grant` is the script's name for the grant that an
    acquire may produce, or that another call uses. `when` is a trigger to wait for, from `at_ns` on. `lose` drops the
    "request" or the "reply".
    """

    at_ns: int
    client: int
    do: str
    key: str
    value: tuple[tuple[str, Any], ...] = ()
    grant: str | None = None
    when: Trigger | None = None
    lose: str | None = None
    #: The name by which other steps and faults wait for this one.
    id: str | None = None
    #: Signals of other steps and faults to wait for; `at_ns` then counts from the last of them.
    after: tuple[str, ...] = ()
    #: For this long, repeat an acquire until it is granted, or another call until its outcome is known.
    retry_ns: int = 0
    #: The client's thread or task. None: the one that acquired `grant`, or else the main thread, 0.
    thread: int | None = None
    #: If not 0, the forked child that makes the call. It is forked at its first step.
    child: int = 0
    #: Which object of the adapter's class makes the acquire.
    instance: int = 0
    #: Whether the acquire uses the lock object of the previous acquire of this key.
    reuse: bool = False
    #: Cancel the asynchronous call after this time.
    cancel_ms: int | None = None
    #: Whether the callback that reports this candidate's election raises an exception.
    callback_raises: bool = False
    #: Delay each change that the call makes to a file by this long.
    slow_files_ms: int = 0
    #: Stop repeating at the first of these signals, or at a refusal if they include ANSWER. With `until`, a renewal or
    #: a question is repeated for as long as the lock is held.
    until: tuple[str, ...] = ()
    #: If not 0, the acquire is made this many times, and each grant is released.
    turns: int = 0
    #: How long each turn holds its grant, and then rests.
    hold_ns: int = 0
    #: The node that the client uses from this step on; see `nemesis.node_references`.
    node: str | None = None
    #: The results without which the story did not happen, and those without which it has shown a bug.
    needs: tuple[str, ...] = ()
    expect: tuple[str, ...] = ()
    #: If not 0, the call is repeated for this long, and must have an expected result by then.
    within_ns: int = 0
    #: Whether it is an outage if this acquire keeps failing for the recovery bound.
    must_serve: bool = False
    #: Its place in the list, which `script_thread_mapping` fills in.
    position: int = field(default=0, compare=False, repr=False)
    #: Whether it was written without a key, before the first step that names one.
    borrows_key: bool = field(default=False, compare=False, repr=False)

    @property
    def is_call(self) -> bool:
        return self.do not in (LEAD, WAIT)


@dataclass(frozen=True, slots=True)
class WorkloadSpec:
    """A scenario's workload settings: how many clients there are, and what they do.

    `kind` is a name from `workloads.kinds`. `rate` is in operations per second over all clients. It is an upper limit,
    because a client sends nothing while it waits for an answer or holds a lock. Client i is pinned to node i mod the
    number of nodes.
    """

    kind: str
    clients: int
    keys: int
    rate: float
    lease_ms: int
    #: How long a holder keeps its lock, drawn uniformly from this range.
    hold_ms: tuple[int, int]
    #: How long an acquire may queue at the service; 0 does not wait.
    wait_ms: int = 0
    #: The share (0 to 1) of holders that outlive their lease, like paused clients that notice too late or never.
    overrun: float = 0.0
    #: The share (0 to 1) of turns that only inspect the lock or read the resource.
    reads: float = 0.1
    #: How long a client waits for an answer, on top of `wait_ms`, before the outcome is unknown.
    timeout_ms: int = 2000
    #: The most operations per client before the final phase; None: limited only by time.
    operations: int | None = None
    #: For kinds that write to a resource: the range of a write's delay.
    write_delay_ms: tuple[int, int] = (0, 20)
    #: The calls that holders may make besides release: "renew" and "lost", if the library supports them.
    asks: tuple[str, ...] = field(default=(), compare=False)
    #: Whether the library lets another thread of the holder's client release a grant.
    handover: bool = field(default=False, compare=False)
    #: The style of key names: PLAIN or ALIKE.
    names: str = PLAIN
    #: The number of extra keys that are acquired for longer than the run and never released.
    left: int = 0
    #: The number of clients of one node that share a connection.
    shared: int = 1
    #: Scripted steps, which replace the kind's random operations.
    steps: tuple[Step, ...] | None = None
    #: Starts the name of every key, so that runs can share a server.
    prefix: str = ""
    #: Whether each client's requests are recorded by a proxy; None: decided by the scenario's faults.
    wire: bool | None = None
    #: What that proxy adds to each round trip.
    latency_ms: int = 0
    #: Whether each Python client of a file lock sees a host name of its own.
    host_names: bool = False
    #: How many clients, the last ones, take random turns beside the steps.
    load: int = 0
    #: How many further clients hold locks across the faults. None: as `fencepost.scenario.keepers` decides, which a
    #: written scenario then states.
    keepers: int | None = field(default=0, compare=False)
    #: Whether the clients try each rule of a lock before the load; see `fencepost.scenario.relay`.
    rules: bool = field(default=False, compare=False)

    def background(self) -> WorkloadSpec:
        """Return the workload of the `load` clients. Their keys differ from those of the steps."""
        return replace(self, clients=self.load, steps=None, load=0, prefix=f"{self.prefix}load-")

    def key_name(self, number: int) -> str:
        """Return the name of a key. Numbers 1 to `keys` are the ordinary keys, and higher ones are never released."""
        return self.prefix + (similar_name(number) if self.names == ALIKE else f"k{number}")

    def key_names(self) -> tuple[str, ...]:
        """Return the names of all keys; those whose locks are never released come last.

        The names that steps choose take the place of the ordinary keys that no step uses.
        """
        numbered = [self.key_name(number) for number in range(1, self.keys + self.left + 1)]
        acquires_first = sorted(self.steps or (), key=lambda step: step.do != "acquire")
        used = dict.fromkeys(step.key for step in acquires_first if step.key)
        taken = set(numbered)
        chosen = (key for key in used if key not in taken)
        ordinary = [name if name in used else next(chosen, name) for name in numbered[: self.keys]]
        return (*ordinary, *numbered[self.keys :])
