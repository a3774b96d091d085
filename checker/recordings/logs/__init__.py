"""Reads ordinary logs as a recording, given a field map that says what their lines mean."""

from checker.recordings.logs.field_map import EVENTS, Constant, FieldMap, Regex
from checker.recordings.logs.reader import read

__all__ = ["EVENTS", "Constant", "FieldMap", "Regex", "read"]
