"""Python package requirements, as adapters and scenarios write them."""

import os
import re

#: Instead of a version: the library as it is installed beside Fencepost, as in a library's own tests.
INSTALLED = "installed"


def is_folder(package: str) -> bool:
    """Whether it is the path of somebody's own library, which is used as it is there, changes included."""
    return os.path.isabs(package)


def project(package: str) -> str:
    """The name in a requirement, with its extras: redis of redis==8.2.1."""
    return re.split(r"[<>=!~;@\s]", package, maxsplit=1)[0]


def bare(package: str) -> str:
    """The name in a requirement as everybody can compare it."""
    return re.sub(r"[-_.]+", "-", project(package).partition("[")[0]).lower()
