"""The first scenario in the guide to `fencepost test`."""

from tests.docs.markdown import DOCS, blocks

EXAMPLE = blocks(DOCS / "guides/test.md", "yaml")[0].text
