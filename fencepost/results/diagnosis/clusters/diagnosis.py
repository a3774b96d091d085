"""The result of a rule in this package. It is stored in `test.json`."""

from __future__ import annotations

import msgspec


class Diagnosis(msgspec.Struct, frozen=True):
    """What went wrong first in a cluster. A text that the run does not support is empty.

    `name` is that of the failure, such as "lost grant", and `summary` completes the sentence. `when` names the faults
    between the last right answer and the first wrong one. `docs` is the manual's page on the `fix`. `origin` is the
    history index of the call whose effect was lost, if there is one. No rule sets `seen`: a test stores the facts of
    the violation there, each with its time in ns.
    """

    name: str
    summary: str
    when: str = ""
    seen: tuple[tuple[int, str], ...] = ()
    cause: str = ""
    fix: str = ""
    docs: str = ""
    origin: int | None = None
    #: What to declare if the service is meant to behave like this.
    hint: str = ""
    #: The history indexes of the calls that it rests on.
    calls: tuple[int, ...] = ()
    #: The node that differs from the others, whose log matters most.
    node: str | None = None
    #: The sentence's first words, if the `name` would mislead. Bug IDs and stored scenarios depend on that.
    heading: str = ""
    #: The call that succeeded although its node could reach no majority, and that node.
    alone: tuple[int, str] | None = None
    #: Whether a mistake in the client's code fits the evidence too.
    may_be_client: bool = False

    @property
    def sentence(self) -> str:
        return f"{(self.heading or self.name.partition(':')[0]).capitalize()}: {self.summary}"
