"""Parses untrusted YAML into nodes, within limits, and applies merge keys (`<<`).

The limits apply while the text is parsed, so an oversized file is refused after its first `VALUES_MAX` values. That is
why libyaml supplies only the events: its own composer has no limits, and overflows the C stack on deep nesting.
"""

from __future__ import annotations

import contextlib
import re
from functools import lru_cache
from typing import Any

import yaml
from yaml.composer import Composer, ComposerError

VALUES_MAX = 20_000
DEPTH_MAX = 100
#: A long text counts as one value for so many characters, because each alias repeats it.
VALUE_CHARACTERS = 1000
#: The files of other tools, such as Compose projects, may be larger than a scenario.
FOREIGN_VALUES_MAX = 200_000

TOO_MANY = f"more than {VALUES_MAX} values, aliases included"
RECURSIVE = "an alias inside the value that it names"
_FOREIGN_TOO_MANY = f"more than {FOREIGN_VALUES_MAX} values, aliases included"

_MERGE = "tag:yaml.org,2002:merge"
#: libyaml accepts some of these, and then joins the line to the value above it.
_TAB_IN_INDENTATION = re.compile(r"^[ -]*\t", re.MULTILINE)


class LimitError(Exception):
    """The text exceeds a limit at `line`, counted from 1. `found` says which."""

    def __init__(self, found: str, line: int) -> None:
        super().__init__(found, line)
        self.found = found
        self.line = line


class _Composer(Composer, yaml.resolver.Resolver):
    """PyYAML's composer, with limits and merge keys, on the events of any loader."""

    def __init__(self, events: Any, *, foreign: bool = False) -> None:
        Composer.__init__(self)
        yaml.resolver.Resolver.__init__(self)
        self.check_event, self.peek_event, self.get_event = events.check_event, events.peek_event, events.get_event
        self._depth = self._values = 0
        self._foreign = foreign
        #: The number of values that each complete anchor stands for.
        self._sizes: dict[str, int] = {}

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node | None:
        event, before = self.peek_event(), self._values
        if not isinstance(event, yaml.AliasEvent):
            text = event.value if isinstance(event, yaml.ScalarEvent) else ""
            self._count((index is not None) + len(text) // VALUE_CHARACTERS)  # a mapping's key has no index
        elif event.anchor in self._sizes:
            self._count(self._sizes[event.anchor])
        elif event.anchor in self.anchors and self._foreign:  # our own readers name the field
            raise LimitError(RECURSIVE, self._line())
        else:
            self._count(1)
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise LimitError("lists or mappings nested too deeply", self._line())
        node = super().compose_node(parent, index)
        self._depth -= 1
        if event.anchor is not None and not isinstance(event, yaml.AliasEvent):
            self._sizes[event.anchor] = max(self._values - before, 1)
        return node

    def compose_mapping_node(self, anchor: Any) -> yaml.MappingNode:
        node = super().compose_mapping_node(anchor)
        merges = [(key, value) for key, value in node.value if key.tag == _MERGE]
        if not merges:
            return node
        # A mapping's own fields override merged ones, and an earlier source overrides a later one.
        own, merged = [pair for pair in node.value if pair[0].tag != _MERGE], []
        taken = {_identity(key) for key, _ in own}
        for key, value in merges:
            for source in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                if not isinstance(source, yaml.MappingNode) or source is node or source.end_mark is None:
                    problem = "`<<` needs another mapping, or a list of them, such as `<<: *defaults`"
                    raise ComposerError(None, None, problem, key.start_mark)
                merged += [pair for pair in source.value if _identity(pair[0]) not in taken]
                taken.update(_identity(name) for name, _ in source.value)
        node.value = [*merged, *own]
        return node

    def _count(self, values: int) -> None:
        self._values += values
        if self._values > (FOREIGN_VALUES_MAX if self._foreign else VALUES_MAX):
            raise LimitError(_FOREIGN_TOO_MANY if self._foreign else TOO_MANY, self._line())

    def _line(self) -> int:
        return int(self.peek_event().start_mark.line) + 1


def _identity(key: yaml.Node) -> object:
    return key.value if isinstance(key, yaml.ScalarNode) else key


@lru_cache(maxsize=16)
def compose(text: str) -> yaml.Node | None:
    """Return the root of a document, or None if it is empty. Raises LimitError, yaml.YAMLError.

    Several readers look at one file, so they share its nodes and must not change them.
    """
    if yaml.__with_libyaml__ and not _TAB_IN_INDENTATION.search(text):
        try:
            return _Composer(yaml.CSafeLoader(text)).get_single_node()
        except yaml.YAMLError:
            pass  # the parser below names the character that it did not expect
    return _Composer(yaml.SafeLoader(text)).get_single_node()


def require_limits(content: bytes) -> None:
    """Raise LimitError if another tool's YAML file expands beyond the limits. Syntax errors are left to its reader."""
    with contextlib.suppress(yaml.YAMLError):
        composer = _Composer(getattr(yaml, "CSafeLoader", yaml.SafeLoader)(content), foreign=True)
        while composer.check_node():
            composer.get_node()
