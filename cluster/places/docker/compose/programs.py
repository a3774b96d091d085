"""Reads from a resolved Compose service what it runs: its image, its command, and how many copies."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import pairwise

from cluster.container_spec import split_reference
from cluster.places.docker.compose import images
from cluster.places.docker.compose.compose_cli import Document

Services = Mapping[str, Document]


def words_of(text: str) -> list[str]:
    return re.findall("[a-z]+", text.lower())


#: The names of servers that speak one protocol.
_COMPATIBLE = tuple(
    frozenset(words_of(names))
    for names in ("zookeeper keeper zk zoo", "redis valkey keydb dragonfly", "mysql mariadb galera percona")
)
#: Members of one group may differ in these words.
_MEMBER_WORDS = frozenset(
    words_of("arbiter backup follower leader main master primary replica secondary seed sentinel server slave standby")
)
_SHELLS = ("sh", "bash", "ash", "dash")
_INTERPRETER = re.compile(r"python[\d.]*|(ba|a|da)?sh|node|ruby|php|java|dotnet")
#: An option, a setting or a configuration file, which the image's entry point receives.
_ARGUMENT = re.compile(r"(?s)-.*|.*=.*|.*\.(conf|cfg|cnf|hcl|ini|json|properties|toml|xml|ya?ml)")
SENTINEL_PORT = 26379


def scale(service: Document) -> int:
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def is_sentinel(name: str, service: Document) -> bool:
    """Return whether the service is a Redis Sentinel."""
    line = " ".join(command_line(service))
    ports = str([*service.get("ports", ()), *service.get("expose", ())])
    said = "sentinel" in (*words_of(name), *words_of(image_name_of(service)))
    return said or str(SENTINEL_PORT) in ports or re.search(r"-sentinel(\s|$)", line) is not None


def stem_of(name: str) -> tuple[str, ...]:
    """Return the words that a service's name shares with those of its peers."""
    return tuple(word for word in words_of(re.sub(r"[-_.][a-zA-Z]$", "", name)) if word not in _MEMBER_WORDS)


def program_of(name: str, service: Document, system: str) -> tuple[str, ...]:
    """Return the words that identify what the service runs; () for what its image usually runs."""
    line = main_command(service) or ["", *command_line(service)]
    first, rest = line[0].rpartition("/")[2], line[1:]
    if _INTERPRETER.fullmatch(first):
        script = next((word for word in rest if not word.startswith("-")), first)
        words = words_of(script.rpartition("/")[2])
    else:
        words = words_of(f"{first} {_subcommand(rest, name)}")
    usual = {*family_of(system), *words_of(image_name_of(service))}
    return tuple(
        word for word in words if word not in _MEMBER_WORDS and usual.isdisjoint((word, word.removesuffix("d")))
    )


def _subcommand(arguments: Sequence[str], name: str) -> str:
    """Return the word that follows the leading options, or "". A word right after `--option` counts as its value."""
    for before, word in pairwise(["", *arguments]):
        if not word.startswith("-") and not re.fullmatch("-[^=]+", before):
            return word if re.fullmatch("[a-z][a-z0-9]+", word) and word != name else ""
    return ""


def main_command(service: Document) -> list[str]:
    """Return the service's command, or the last one of its shell script; [] if its image's own program runs."""
    line = command_line(service)
    if line and line[0].rpartition("/")[2] in _SHELLS and any(re.fullmatch(r"-\w*c", word) for word in line[1:-1]):
        last = [part for part in re.split(r"[;\n]|&&", line[-1].replace("\\\n", " ")) if part.strip()][-1:]
        line = [word for word in "".join(last).split() if word != "exec"]
    return [] if line and _ARGUMENT.fullmatch(line[0]) else line


def command_line(service: Document) -> list[str]:
    return [*_arguments(service.get("entrypoint") or ()), *_arguments(service.get("command") or ())]


def _arguments(value: str | Collection[object]) -> Iterator[str]:
    try:
        yield from shlex.split(value) if isinstance(value, str) else map(str, value)
    except ValueError:  # an unclosed quote, which Compose reports
        return


def family_of(system: str) -> set[str]:
    """Return the names that an image of the system may have."""
    first = system.partition("-")[0]
    return {system, first, first.removesuffix("ql"), *(["mongo"] if first == "mongodb" else [])}


def image_of(service: Document) -> str:
    """Return the service's image without its version, because a cluster may mix versions."""
    return images.reference(service) if "build" in service else split_reference(service["image"])[0]


def image_name_of(service: Document) -> str:
    return split_reference(service.get("image", ""))[0].rpartition("/")[2]


def described(services: Services, group: Sequence[str]) -> set[str]:
    """Return the words that the name, image or program of every service in the group has."""

    def words(name: str) -> set[str]:
        program = next(iter(command_line(services[name])), "").rpartition("/")[2]
        return {*words_of(f"{name} {image_name_of(services[name])} {program}")}

    return set.intersection(*map(words, group))


def compatible_with(system: str) -> set[str]:
    """Return the names of the servers that speak the system's protocol, if there are several."""
    return {name for names in _COMPATIBLE if names & family_of(system) for name in names}
