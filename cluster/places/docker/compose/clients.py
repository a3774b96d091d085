"""Finds the services of a Compose project that only use its servers, so that none of them becomes a lock node.

The file shows part of what a service does. Whatever its name and image, a service is a client if:

1. another one waits for it to exit;
2. its command is a command-line client, or connects with an option such as `--host` to a service of its image; or
3. it runs a program of its own in the servers' image, declares no port, and no other service uses its host name.

The first two exit, so they are *jobs*, unless they are always restarted. The third may run for good. A service that
neither listens nor resembles a server is also a job if it is described as a set-up step. A name never makes a node,
and never outweighs a port. The run checks the result: a node that exits, or never listens, ends it with a question.
"""

from __future__ import annotations

import re

from cluster.places.docker.compose import programs
from cluster.places.docker.compose.programs import Services, words_of

_CLIENT_PROGRAM = re.compile(
    r"psql|createdb|pg_restore|mysql(admin|sh)?|mariadb(-admin)?|mongo(sh|import|restore)?|(redis|valkey|keydb)-cli"
    r"|etcdctl|zkCli\.sh|zookeeper-shell(\.sh)?|cqlsh|mc|curl|wget|flyway|liquibase"
)
_HOST_OPTION = re.compile(r"\s(?:-h ?|--(?:host|endpoints?)[ =])(?:\w+://)?([\w.-]+)")
_SET_UP_WORDS = frozenset(
    words_of("bootstrap create createbuckets creator init initialize initializer initiate job migrate migration")
    + words_of("migrations provision seed setup cli curl flyway liquibase mc mongosh psql")
)
#: After the word `job`, these name a service that runs the jobs of an application.
_RUNS_JOBS = re.compile(
    r"(?i)job[-_.]?(?=api|consumer|daemon|manager|processor|queue|runner|scheduler|server|service|worker)"
)


class Clients:
    """A project's clients: the `jobs`, which are expected to exit, and the `others`, which may not."""

    def __init__(self, services: Services, system: str) -> None:
        self._services = services
        self._stock_images = programs.family_of(system) | programs.compatible_with(system)
        self._images = {name: programs.image_of(service) for name, service in services.items()}
        self._programs = {name: programs.program_of(name, service, system) for name, service in services.items()}
        self._hosts = {name: self._named_by(name) for name in services}
        self._callers = set(filter(self._runs_a_client, services))
        tools = set(filter(self._is_tool, services))
        ending = {*self._callers, *filter(self._scripts_a_client, tools), *filter(self._is_set_up_step, services)}
        self.jobs = self._awaited("service_completed_successfully") | set(filter(self._may_end, ending))
        self.jobs |= {name for name in services if self._repeats_a_job(name) and self._may_end(name)}
        self.others = (self._callers | tools) - self.jobs

    def is_worker(self, name: str) -> bool:
        """Return whether the service runs an application's jobs, and serves nothing."""
        return bool(_RUNS_JOBS.search(name)) and not self._listening(name)

    def _runs_a_client(self, name: str) -> bool:
        command = programs.main_command(self._services[name])
        if not command or self._listens_unlike_its_kin(name):
            return False
        if _CLIENT_PROGRAM.fullmatch(command[0].rpartition("/")[2]):
            return True
        targets = self._kin(name).intersection(_HOST_OPTION.findall(" ".join(command)))
        return bool(targets) and not self._listening(name)

    def _is_tool(self, name: str) -> bool:
        service = self._services[name]
        if not self._programs[name] or self._listening(name) or programs.is_sentinel(name, service):
            return False
        if self._twins(name) or any(name in hosts for hosts in self._hosts.values()):
            return False
        servers = self._kin(name) - self._callers
        namesakes = {server for server in servers if programs.stem_of(server) == programs.stem_of(name)}
        # A replica may have its own script, and leave the ports to its primary. So one listener shows nothing.
        if sum(bool(self._listening(server)) for server in namesakes or servers) > 1:
            return True
        used = servers & {*self._hosts[name], *service.get("depends_on", ())}
        return self._is_stock(name) and not namesakes and any(not self._programs[server] for server in used)

    def _scripts_a_client(self, name: str) -> bool:
        script = " ".join(programs.command_line(self._services[name]))
        return any(map(_CLIENT_PROGRAM.fullmatch, script.split())) and not re.search("while (true|:|sleep)", script)

    def _is_set_up_step(self, name: str) -> bool:
        service = self._services[name]
        if service.get("ports") or self._listens_unlike_its_kin(name) or self._resembles_a_server(name):
            return False
        if _has_set_up_name(name):
            return True
        if self._listening(name) or name in self._awaited():
            return False
        runs_last = bool(service.get("depends_on")) and service.get("restart") == "no"
        return runs_last or not _SET_UP_WORDS.isdisjoint(self._programs[name])

    def _resembles_a_server(self, name: str) -> bool:
        """Return whether the service has peers, as consul-bootstrap and cassandra-seed do."""
        stem = programs.stem_of(name)
        namesakes = {other for other in self._services if stem and programs.stem_of(other) == stem}
        peers = (self._twins(name) | namesakes) - self._callers - {name}
        return any(not _has_set_up_name(peer) and not self._acts_on_a_server(peer) for peer in peers)

    def _repeats_a_job(self, name: str) -> bool:
        return not self.jobs.isdisjoint(self._twins(name)) and self._acts_on_a_server(name)

    def _acts_on_a_server(self, name: str) -> bool:
        """Return whether the service only runs a set-up program, or another program against a server of its image."""
        if self._listening(name) or not self._programs[name]:
            return False
        servers = self._hosts[name] & self._kin(name) - self._twins(name)
        return bool(servers) or not _SET_UP_WORDS.isdisjoint(self._programs[name])

    def _may_end(self, name: str) -> bool:
        service = self._services[name]
        if self.is_worker(name) and not _has_set_up_name(name):
            return False
        return programs.scale(service) > 0 and service.get("restart") not in ("always", "unless-stopped")

    def _listening(self, name: str) -> list[object]:
        """Return the service's settings that only a server needs."""
        service = self._services[name]
        check = service.get("healthcheck") or {}
        is_checked = not check.get("disable") and check.get("test") != ["NONE"]
        return [setting for setting in (service.get("ports"), service.get("expose"), is_checked and check) if setting]

    def _listens_unlike_its_kin(self, name: str) -> bool:
        """Return whether the service listens, and has not just inherited a server's settings from a YAML anchor."""
        inherited = [setting for other in self._kin(name) for setting in self._listening(other)]
        return any(setting not in inherited for setting in self._listening(name))

    def _kin(self, name: str) -> set[str]:
        """Return the other services with the same image, or with another image of the same server."""
        same = {other for other, image in self._images.items() if image == self._images[name]}
        return same.union(filter(self._is_stock, self._services) if self._is_stock(name) else ()) - {name}

    def _twins(self, name: str) -> set[str]:
        return {other for other in self._kin(name) if self._programs[other] == self._programs[name]}

    def _is_stock(self, name: str) -> bool:
        return programs.image_name_of(self._services[name]) in self._stock_images

    def _named_by(self, name: str) -> set[str]:
        """Return the other services whose host names are in this one's command or environment."""
        service = self._services[name]
        texts = [*programs.command_line(service), *map(str, (service.get("environment") or {}).values())]
        return (self._services.keys() - {name}).intersection(re.findall(r"[\w.-]+", " ".join(texts)))

    def _awaited(self, condition: str | None = None) -> set[str]:
        """Return the services that another one depends on, with that condition if one is given."""
        waits = (wait for service in self._services.values() for wait in service.get("depends_on", {}).items())
        return {name for name, how in waits if condition in (None, how["condition"])}


def _has_set_up_name(name: str) -> bool:
    return not _SET_UP_WORDS.isdisjoint(words_of(_RUNS_JOBS.sub("", name)))
