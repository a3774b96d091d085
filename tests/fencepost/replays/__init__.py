"""Tests of `fencepost.campaigns.replays`."""
