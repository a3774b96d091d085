"""Asks Compose once about each project, for tests that need one only as their input. Each call starts a process."""

import json
from copy import deepcopy
from pathlib import Path

from cluster.places.docker.compose.compose_cli import resolve

_ANSWERS = {}


def resolve_once(files, document=None, environment=None, options=()):
    """Stand in for `compose_cli.resolve`. Only an answer that the text of the files alone decides is reused."""
    paths = [Path(file).absolute() for file in files]
    texts = [path.read_text() for path in paths if path.is_file()]
    question = json.dumps([texts, document, options])
    if question in _ANSWERS:
        return deepcopy(_ANSWERS[question])
    answer = resolve(files, document, environment, options)
    reads_more = any(word in question for word in ("$", "env_file", "extends", "include", "environment"))
    names_directory = any(path.parent.name in json.dumps(answer) for path in paths)
    if not (reads_more or names_directory):
        _ANSWERS[question] = deepcopy(answer)
    return answer
