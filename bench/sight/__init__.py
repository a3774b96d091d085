"""Measures how many second holders of a session lock are reported."""
