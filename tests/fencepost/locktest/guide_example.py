"""The first scenario in the guide to `fencepost test`."""

from tests.docs.markdown import DOCS, blocks

EXAMPLE = blocks(DOCS / "reference/nemesis.md", "yaml")[1].text
