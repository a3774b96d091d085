"""The fixtures of the tests of findings."""

from tests.fencepost.findings.filed_failures import failure  # noqa: F401
