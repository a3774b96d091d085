"""Sidecar agents that control a node's network, for Docker and SSH."""
