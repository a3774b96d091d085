"""Tests of `fencepost.replays`."""
