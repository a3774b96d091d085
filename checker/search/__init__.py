"""Checks linearizability against any model by search, within hard time and memory budgets.

    verdict = search.check(calls, "reentrant-mutex", Budget(seconds=60, megabytes=2000))

Unlike the lock checker, it needs no tokens. But the problem is NP-complete, so a search may give up; it then reports
`unknown`, with the reason and its progress.
"""

from checker.search.budgeted_search import Budget, check
from checker.search.calls import Call
from checker.search.models import MODELS, REENTRANT, Model, ModelError, create

__all__ = ["MODELS", "REENTRANT", "Budget", "Call", "Model", "ModelError", "check", "create"]
