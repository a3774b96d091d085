"""The description of a user's own containers, as given by `image:` or `compose:` in a scenario."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Deployment:
    """A user's containers under test: either Compose `files` or a single `image`."""

    #: Absolute paths of Compose files, later ones overriding earlier ones.
    files: tuple[str, ...] = ()
    #: The services that become n1, n2, ..., each as NAME or NAME:PORT.
    services: tuple[str, ...] = ()
    image: str | None = None
    #: The command for an image. `{node}` stands for the node's host name, and Compose expands `$VARIABLE`.
    command: tuple[str, ...] = ()
    environment: tuple[tuple[str, str], ...] = ()
    #: The container port that clients connect to; None: it is inferred.
    port: int | None = None
    #: An image reference that replaces every image of the same repository, such as the subject of an audit.
    substitute: str | None = None


def split_reference(reference: str) -> tuple[str, str | None]:
    """Return an image's repository and its tag. A registry's port is not a tag."""
    name = reference.partition("@")[0]
    repository, colon, tag = name.rpartition(":")
    return (repository, tag) if colon and "/" not in tag else (name, None)
