"""Which conditions each test can notice, and which test last caught each mutant."""

from pathlib import Path
from typing import Self

import msgspec


class Reach(msgspec.Struct):
    """A run of a test without a mutant."""

    #: The digest of the test's function.
    test_digest: str
    #: A key of `ReachMap.builds`.
    build: str
    passed: bool
    cpu_s: float
    conditions: frozenset[str]


class Catch(msgspec.Struct):
    test: str
    test_digest: str
    function_digest: str


class ReachMap(msgspec.Struct):
    #: For each version of the deciding code: the conditions of each file.
    builds: dict[str, dict[str, frozenset[str]]] = msgspec.field(default_factory=dict)
    tests: dict[str, Reach] = msgspec.field(default_factory=dict)
    catches: dict[str, Catch] = msgspec.field(default_factory=dict)

    @classmethod
    def read(cls, file: Path) -> Self:
        return msgspec.json.decode(file.read_bytes(), type=cls) if file.exists() else cls()

    def write(self, file: Path) -> None:
        used = {reach.build for reach in self.tests.values()}
        kept = msgspec.structs.replace(self, builds={build: self.builds[build] for build in used})
        file.with_suffix(".new").write_bytes(msgspec.json.encode(kept))
        file.with_suffix(".new").replace(file)

    def may_reach(self, test: str, file: str, build: str) -> bool:
        """Return whether the file's conditions have changed in a way that could concern the test's entry."""
        reach = self.tests[test]
        earlier = self.builds[reach.build].get(file)
        if earlier == self.builds[build][file]:
            return False
        return earlier is None or not earlier.isdisjoint(reach.conditions)
