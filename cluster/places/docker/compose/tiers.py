"""Sorts the services of a Compose project into tiers, as its author would describe them.

A Compose file does not say what its services are for, so this module goes by convention:

1. A *job* is a service whose end another one waits for, or that looks like a set-up step and runs another program than
   the servers. A client of the servers that runs the same program as a job is one too.
2. Long-running services form a *group* if they run the same program from the same image, or if their names differ only
   in a number or a replication role, as pg1 and pg2 or redis-master and redis-replica do.
3. A group is a balancer or a coordination cluster if its name, image or program says so.
4. The nodes are the only group that fits the system. If several might, none is chosen and the user is asked.

The result is printed before a run, and `services` overrides the choice of nodes.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain

from cluster.container_spec import Role, Tier, split_reference
from cluster.places.docker.compose import images
from cluster.places.docker.compose.compose_cli import Document

Services = Mapping[str, Document]
#: The image of each service, and the words of its program.
Programs = Mapping[str, tuple[str, tuple[str, ...]]]


def _words(text: str) -> list[str]:
    return re.findall("[a-z]+", text.lower())


_BALANCERS = frozenset(
    _words("balancer caddy envoy haproxy lb loadbalancer maxscale nginx pgbouncer pgcat pgpool proxysql traefik")
)
_COORDINATORS = frozenset(_words("consul etcd keeper zk zoo zookeeper"))
#: The names of servers that speak one protocol.
_COMPATIBLE = tuple(
    frozenset(_words(names))
    for names in ("zookeeper keeper zk zoo", "redis valkey keydb dragonfly", "mysql mariadb galera percona")
)
#: Words in the name or the program of a job, including the usual command-line clients.
_JOB_WORDS = frozenset(
    _words("bootstrap create createbuckets creator init initialize initializer initiate job migrate migration")
    + _words("migrations provision seed setup cli curl flyway liquibase mc mongosh psql")
)
#: After the word `job`, these name a service that runs the jobs of an application.
_RUNS_JOBS = re.compile(
    r"(?i)job[-_.]?(?=api|consumer|daemon|manager|processor|queue|runner|scheduler|server|service|worker)"
)
#: Members of one group may differ in these words.
_MEMBER_WORDS = frozenset(
    _words("arbiter backup follower leader main master primary replica secondary seed sentinel server slave standby")
)
_SHELLS = ("sh", "bash", "ash", "dash")
_INTERPRETER = re.compile(r"python[\d.]*|(ba|a|da)?sh|node|ruby|php|java|dotnet")
#: An option, a setting or a configuration file, which the image's entry point receives.
_ARGUMENT = re.compile(r"(?s)-.*|.*=.*|.*\.(conf|cfg|cnf|hcl|ini|json|properties|toml|xml|ya?ml)")
#: The system whose clients connect to the sentinels, which come last among its nodes.
_WITH_SENTINELS = "redis-sentinel"
SENTINEL_PORT = 26379


def scale(service: Document) -> int:
    return int(service.get("scale", service.get("deploy", {}).get("replicas", 1)))


def of(services: Services, nodes: Sequence[str], system: str) -> tuple[Tier, ...]:
    """Return the tiers of a project whose nodes are known, beginning with those."""
    rest = [[name for name in group if name not in nodes] for group in groups(services, system)]
    found = [Tier(Role.NODES, tuple(nodes)), *(Tier(role(services, one), tuple(one)) for one in rest if one)]
    jobs = _jobs(services, system)
    sidecars = [name for name, one in services.items() if _is_sidecar(one) and scale(one) and name not in jobs]
    found += [Tier(Role.SIDECAR, tuple(sorted(sidecars))), Tier(Role.JOB, tuple(sorted(jobs.difference(nodes))))]
    return tuple(sorted((tier for tier in found if tier.services), key=lambda tier: list(Role).index(tier.role)))


def choose_nodes(services: Services, system: str) -> list[str]:
    """Return the services that are clearly the lock servers; [] if that is in doubt."""
    every = groups(services, system)
    found = [group for group in every if _may_serve_locks(services, group)] or every
    sentinels = [name for name in chain(*found) if is_sentinel(name, services[name])]
    if system in ("redis", _WITH_SENTINELS):
        found = [group for group in found if not set(group) <= set(sentinels)]
    fitting = _named_after(services, found, system) or _most_likely(services, found, system)
    if len(fitting) != 1 or _shares_image(services, fitting[0], found):
        return []
    (chosen,) = fitting
    return [*(name for name in chosen if name not in sentinels), *sentinels] if system == _WITH_SENTINELS else chosen


def _named_after(services: Services, found: Sequence[list[str]], system: str) -> list[list[str]]:
    """Return the groups whose names say most clearly that they run the system."""
    family = _family(system)

    def words(group: Sequence[str]) -> Collection[str]:
        # A lone image such as cp-zookeeper counts, but not one such as redis-exporter.
        return _described(services, group) if group[1:] else _words(_image_name(services[group[0]]))[-1:]

    return (
        [group for group in found if _image_name(services[group[0]]) in family]
        or [group for group in found if family.intersection(words(group))]
        or [group for group in found if _is_compatible(services, group, family)]
    )


def _most_likely(services: Services, found: list[list[str]], system: str) -> list[list[str]]:
    """Return the groups that may be the nodes, given that none is named after the system."""
    if system != "tcp":  # the system says that the lock is not in there
        found = [group for group in found if role(services, group) is not Role.COORDINATION] or found
    replicated = [group for group in found if group[1:]]
    if len(replicated) > 1:  # the team's own code, rather than the store behind it
        return [group for group in replicated if "build" in services[group[0]]]
    return replicated or found


def _shares_image(services: Services, chosen: Sequence[str], found: Sequence[list[str]]) -> bool:
    """Return whether another program runs in the same image. It may be a tool, or another kind of node."""
    unexplained = (group for group in found if group is not chosen and role(services, group) is Role.OTHER)
    return any(_image(services[group[0]]) == _image(services[chosen[0]]) for group in unexplained)


def _may_serve_locks(services: Services, group: Sequence[str]) -> bool:
    is_worker = all(_RUNS_JOBS.search(name) and not _listens(services[name]) for name in group)
    return not is_worker and role(services, group) is not Role.BALANCER


def _is_compatible(services: Services, group: Sequence[str], family: set[str]) -> bool:
    """Return whether the group's names or images end in that of a server with the system's protocol."""
    servers = {name for names in _COMPATIBLE if names & family for name in names}
    endings = ({*_stem(name)[-1:], *_stem(_image_name(services[name]))[-1:]} for name in group)
    return all(ending & servers for ending in endings)


def groups(services: Services, system: str) -> list[list[str]]:
    """Return the long-running services that have an address of their own, in groups of equals."""
    jobs = _jobs(services, system)
    found: list[tuple[set[object], list[str]]] = []
    for name, service in sorted(services.items()):
        if name in jobs or not scale(service) or _is_sidecar(service):
            continue
        # Clients of a single Redis must not be sent to its sentinels.
        apart = (system == "redis" and is_sentinel(name, service), not _BALANCERS.isdisjoint(_words(name)))
        marks: set[object] = {(apart, _image(service), _program(name, service, system))}
        marks.add((apart, _stem(name) or _image(service)))  # primary and replica have no stem
        alike = [group for group in found if group[0] & marks]
        found = [group for group in found if group not in alike]
        found.append((marks.union(*(one for one, _ in alike)), [name, *(one for _, more in alike for one in more)]))
    return sorted(sorted(names) for _, names in found)


def role(services: Services, group: Sequence[str]) -> Role:
    """Return the role of a group that is not the nodes."""
    words = _described(services, group)
    if words & _BALANCERS and "exporter" not in words:
        return Role.BALANCER
    sentinels = all(is_sentinel(name, services[name]) for name in group)
    return Role.COORDINATION if sentinels or (words & _COORDINATORS and "exporter" not in words) else Role.OTHER


def is_sentinel(name: str, service: Document) -> bool:
    """Return whether the service is a Redis Sentinel."""
    line = " ".join(command_line(service))
    ports = str([*service.get("ports", ()), *service.get("expose", ())])
    said = "sentinel" in (*_words(name), *_words(_image_name(service)))
    return said or str(SENTINEL_PORT) in ports or re.search(r"-sentinel(\s|$)", line) is not None


def _jobs(services: Services, system: str) -> set[str]:
    programs = _programs(services, system)
    ending = [name for name, service in services.items() if _may_end(name, service)]
    clients = {name for name in services if _is_client(name, services, programs)}
    servers = {name for name in services.keys() - clients if not _has_job_name(name)}
    # A node may have a job's name, as consul-bootstrap and cassandra-seed do, but it runs what its peers run.
    loners = [name for name in ending if not _has_peer(name, servers - {name}, programs)]
    jobs = _dependencies(services, "service_completed_successfully")
    jobs.update(name for name in loners if _has_job_name(name) or _is_last_step(name, services, programs))
    of_jobs = {programs[job] for job in jobs}
    return jobs | {name for name in clients.intersection(ending) if programs[name] in of_jobs}


def _programs(services: Services, system: str) -> Programs:
    return {name: (_image(one), _program(name, one, system)) for name, one in services.items()}


def _dependencies(services: Services, condition: str | None = None) -> set[str]:
    """Return the services that another one depends on, with that condition if one is given."""
    waits = (wait for service in services.values() for wait in service.get("depends_on", {}).items())
    return {name for name, how in waits if condition in (None, how["condition"])}


def _has_peer(name: str, others: Collection[str], programs: Programs) -> bool:
    return any(programs[other] == programs[name] or _stem(other) == _stem(name) != () for other in others)


def _has_job_name(name: str) -> bool:
    return not _JOB_WORDS.isdisjoint(_words(_RUNS_JOBS.sub("", name)))


def _may_end(name: str, service: Document) -> bool:
    is_worker = _RUNS_JOBS.search(name) and not _has_job_name(name)
    is_restarted = service.get("restart") in ("always", "unless-stopped")
    return bool(scale(service)) and not (service.get("ports") or is_worker or is_restarted)


def _listens(service: Document) -> bool:
    return any(map(service.get, ("ports", "expose", "healthcheck")))


def _is_last_step(name: str, services: Services, programs: Programs) -> bool:
    """Return whether nothing uses the service, and it looks like a set-up step whatever its name."""
    service = services[name]
    if _listens(service) or name in _dependencies(services):
        return False
    runs_last = bool(service.get("depends_on")) and service.get("restart") == "no"
    return runs_last or not _JOB_WORDS.isdisjoint(programs[name][1])


def _is_client(name: str, services: Services, programs: Programs) -> bool:
    """Return whether the service runs a usual client, or another program of a server's image against that server."""
    image, program = programs[name]
    if _listens(services[name]) or not program:
        return False
    hosts = re.findall(r"[\w.-]+", " ".join(command_line(services[name])))
    targets = (programs[host] for host in hosts if host in services)
    return not _JOB_WORDS.isdisjoint(program) or any(one[0] == image and one[1] != program for one in targets)


def _stem(name: str) -> tuple[str, ...]:
    """Return the words that a service's name shares with those of its peers."""
    return tuple(word for word in _words(re.sub(r"[-_.][a-zA-Z]$", "", name)) if word not in _MEMBER_WORDS)


def _program(name: str, service: Document, system: str) -> tuple[str, ...]:
    """Return the words that identify what the service runs; () for what its image usually runs."""
    if not (line := main_command(service)):
        return ()
    first, rest = line[0].rpartition("/")[2], line[1:]
    if _INTERPRETER.fullmatch(first):
        script = next((word for word in rest if not word.startswith("-")), first)
        words = _words(script.rpartition("/")[2])
    else:  # with its subcommand
        words = _words(" ".join([first, *(one for one in rest[:1] if re.fullmatch("[a-z]{2,}", one) and one != name)]))
    usual = {*_family(system), *_words(_image_name(service))}
    return tuple(
        word for word in words if word not in _MEMBER_WORDS and usual.isdisjoint((word, word.removesuffix("d")))
    )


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


def _described(services: Services, group: Sequence[str]) -> set[str]:
    """Return the words that the name, image or program of every service in the group has."""

    def words(name: str) -> set[str]:
        program = next(iter(command_line(services[name])), "").rpartition("/")[2]
        return {*_words(f"{name} {_image_name(services[name])} {program}")}

    return set.intersection(*map(words, group))


def _family(system: str) -> set[str]:
    """Return the names that an image of the system may have."""
    first = system.partition("-")[0]
    return {system, first, first.removesuffix("ql"), *(["mongo"] if first == "mongodb" else [])}


def _is_sidecar(service: Document) -> bool:
    return bool(service.get("network_mode", "bridge") != "bridge")


def _image(service: Document) -> str:
    """Return the service's image without its version, because a cluster may mix versions."""
    return images.reference(service) if "build" in service else split_reference(service["image"])[0]


def _image_name(service: Document) -> str:
    return split_reference(service.get("image", ""))[0].rpartition("/")[2]
