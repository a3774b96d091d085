"""One module for each claim, and the rules that claims share."""

import checker.moved_modules  # noqa: F401
