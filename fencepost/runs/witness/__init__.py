"""Asks a cluster whether a grant, or its session, is still alive when a second client has got the lock."""
