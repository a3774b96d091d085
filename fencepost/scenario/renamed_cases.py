"""Translates the released names of test cases, so that `-k` and `only` keep selecting what they selected.

Each renamed or replaced case needs a row here. A pattern is translated only if it spells out the former name, so a
broad one such as `contend` selects nothing more.
"""

from __future__ import annotations

import re

_KUBERNETES_REQUESTS = tuple(f"{method}-api*" for method in ("get", "put", "post", "patch", "delete"))

#: A part of former names, and the patterns of what has replaced it. Both are in lower case.
_RENAMED = (
    # A request to Kubernetes was unreadable. Its number counted TLS records, so it stands for every request.
    (r"\bdata\b(-[\d?*]+)?", _KUBERNETES_REQUESTS),
    # The races of a file lock became delays at each of its file operations.
    (r"\bcontend-handover\b", ("release.*key*.hold-request", "wait.*key*.hold-request")),
    (r"\bcontend-late-release\b", ("late-release*key*.hold-request",)),
    (r"\bcontend-late-renew\b", ("late-renew*key*.hold-request",)),
    (r"\bcontend-late(?!-release|-renew)[-\w]*", ("late-re*key*.hold-request",)),
)


def spellings(pattern: str) -> list[str]:
    """Return a glob pattern of case names in lower case, followed by its translations into today's names."""
    found = [pattern := pattern.lower()]
    for former, replacements in _RENAMED:
        if re.search(former, pattern):
            found += [re.sub(former, replacement, pattern) for replacement in replacements]
    return found
