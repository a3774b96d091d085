"""The result of any command, and the one rule that turns it into a verdict and an exit code.

A command only lists what it found and what it left open. A suite's runs and a test's cases are its children, and have
the same shape. Tolerating a bug changes the exit code, but neither the verdict nor any gap.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from checker.chance_counts import Chances, total
from checker.verdict import Verdict
from fencepost.basics.exits import Exit, worst
from fencepost.results import no_chance
from fencepost.results.bugs.bug import Bug
from fencepost.results.gap import Gap, Kind


@dataclass(frozen=True, slots=True)
class Result:
    bugs: Sequence[Bug] = ()
    gaps: Sequence[Gap] = ()
    #: Only those that no child has counted.
    chances: Chances = field(default_factory=dict)
    children: Sequence[Result] = ()
    name: str = ""
    #: How it ended, as a released word such as "passed", and in a line.
    status: str = ""
    message: str = ""
    seconds: float = 0.0
    folder: Path | None = None
    #: The class and the name of its JUnit test case, by which CI servers keep its history.
    test_id: tuple[str, str] | None = None

    def walk(self) -> Iterator[Result]:
        """Yield this result and all below it."""
        yield self
        for child in self.children:
            yield from child.walk()

    @property
    def all_bugs(self) -> list[Bug]:
        return [bug for result in self.walk() for bug in result.bugs]

    @property
    def doubts(self) -> list[Gap]:
        """The gaps at any level that leave the verdict open."""
        return [gap for result in self.walk() for gap in result.gaps if gap.kind.exit is not Exit.VALID]

    @property
    def blocking(self) -> list[Gap]:
        """The doubts that are not tolerated."""
        return [gap for gap in self.doubts if gap.blocks]

    @property
    def all_chances(self) -> Chances:
        return total(result.chances for result in self.walk())

    @property
    def no_chance(self) -> list[str]:
        """What no call could have shown. A bug ends a run early, so beside one this would be no news."""
        return [] if self.exit is Exit.VIOLATED else list(no_chance.phrases(self.all_chances))

    @property
    def brief(self) -> Result:
        """The result without the gaps that ask nothing of the reader."""
        return replace(self, gaps=[gap for gap in self.gaps if gap.kind is not Kind.DETAIL])

    @property
    def caveats(self) -> list[str]:
        """A line for each of its own gaps that a pass may have."""
        gaps = [*self.gaps, *(Gap(Kind.NOT_TESTED, phrase) for phrase in self.no_chance)]
        return [str(gap) for gap in gaps if not gap.blocks]

    @property
    def verdict(self) -> Verdict:
        return decide(self)[0]

    @property
    def exit(self) -> Exit:
        return decide(self)[1]


def decide(result: Result) -> tuple[Verdict, Exit]:
    """Return the verdict and the exit code."""
    bugs = result.all_bugs
    if any(not bug.tolerated for bug in bugs):
        return Verdict.INVALID, Exit.VIOLATED
    code = worst(gap.exit for gap in result.blocking)
    if bugs:
        return Verdict.INVALID, code
    if result.doubts:
        return Verdict.UNKNOWN, code
    return Verdict.VALID, code
