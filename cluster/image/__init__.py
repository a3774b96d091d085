"""Packages the node software for Docker images and SSH hosts."""
