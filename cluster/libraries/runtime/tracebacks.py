"""Formats the tracebacks of a lock's calls.

While a node is away, the same exception is raised many times a second. Formatting parses each source line again, which
costs more than the call.
"""

from __future__ import annotations

import traceback
from typing import Hashable

#: Messages may contain a key or a port, so that few repeat.
KNOWN_MAX = 256

_known: dict[Hashable, str] = {}


def formatted(error: BaseException) -> str:
    """Return the text that `traceback.format_exc` gives for this exception."""
    key = _identity(error)
    if (text := _known.get(key)) is None:
        text = "".join(traceback.format_exception(type(error), error, error.__traceback__))
        if key is not None and len(_known) < KNOWN_MAX:
            _known[key] = text
    return text


def _identity(error: BaseException) -> Hashable:
    """Return all that the text depends on; None for an exception group, or a chain with a cycle."""
    parts: list[Hashable] = []
    seen = set()
    link: BaseException | None = error
    while link is not None:
        if id(link) in seen or hasattr(link, "exceptions"):
            return None
        seen.add(id(link))
        parts += traceback.format_exception_only(type(link), link)
        entry = link.__traceback__
        while entry is not None:
            parts.append((entry.tb_frame.f_code.co_filename, entry.tb_lineno, entry.tb_lasti))
            entry = entry.tb_next
        parts.append(link.__cause__ is None)
        link = link.__cause__ or (None if link.__suppress_context__ else link.__context__)
    return tuple(parts)
