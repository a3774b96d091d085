"""Servers with a password and TLS: clients get the credentials, and no stored file contains the password."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from cluster.systems.server import AS_USER, shell
from fencepost.scenario.adapters import SHIPPED
from tests.fencepost.clusters import team
from tests.needed import needs_program
from tests.ports import free_ports

TLS = "tls: {ca: tls/cert.pem, cert: tls/cert.pem, key: tls/key.pem, name: lock}\n"

#: Each serves on 127.0.0.1:$1 and demands TLS and the password $PW. $2 is a spare port.
REDIS = """exec redis-server --bind 127.0.0.1 --port 0 --tls-port $1 --save "" --tls-cert-file tls/cert.pem \
  --tls-key-file tls/key.pem --tls-ca-cert-file tls/cert.pem --user default off --user app on ">$PW" '~*' +@all"""
ETCD = """
start="etcd --listen-peer-urls http://127.0.0.1:$2 --advertise-client-urls http://127.0.0.1:$1"
$start --listen-client-urls unix://setup:0 &
control="etcdctl --endpoints unix://setup:0 --dial-timeout 60s --command-timeout 60s"
$control user add "root:$PW"; $control user grant-role root root; $control auth enable
kill $!; wait $! || true
exec $start --listen-client-urls https://127.0.0.1:$1 --cert-file tls/cert.pem --key-file tls/key.pem
"""
NATS = (
    'exec nats-server -a 127.0.0.1 -p $1 -js -sd . --user app --pass "$PW" --tlscert tls/cert.pem --tlskey tls/key.pem'
)
MARIADB = """
common="--no-defaults --user=$(id -un) --datadir=$PWD/db"
mariadb-install-db $common --skip-test-db
echo "CREATE USER app IDENTIFIED BY '$PW' REQUIRE X509;" >init.sql
exec mariadbd $common --socket=socket --bind-address=127.0.0.1 --port=$1 --skip-name-resolve --init-file=$PWD/init.sql \
  --ssl-ca=$PWD/tls/cert.pem --ssl-cert=$PWD/tls/cert.pem --ssl-key=$PWD/tls/key.pem
"""
POSTGRESQL = f"""{AS_USER}
PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -1):$PATH
echo "$PW" >pw; $as initdb -D db -U app --pwfile pw --no-sync
echo "hostssl all all all scram-sha-256 clientcert=verify-ca" >db/pg_hba.conf
$as install -m 600 tls/cert.pem db/server.crt; $as install -m 600 tls/key.pem db/server.key; chmod 600 tls/key.pem
exec $as postgres -D db -h 127.0.0.1 -p $1 -k "" -c ssl=on -c ssl_ca_file=server.crt
"""

#: The padding puts the password across the length to which an error is cut.
TALKATIVE_ADAPTER = """
from redis_py import RedisPy

class Talkative(RedisPy):
    server = "redis"
    packages = ["redis==8.2.1"]

    def __init__(self, server):
        super().__init__(server)
        self.errors = [server.url, "." * 490 + server.password]
        print(server)

    def acquire(self, key, lease_s, wait_s):
        if self.errors:
            raise ConnectionError(self.errors.pop())
        return super().acquire(key, lease_s, wait_s)
"""
TALKATIVE_PROGRAM = """
server: redis
env: {REDISCLI_AUTH: $LOCK_PASSWORD}
command: |
  redis() {
    redis-cli -h $LOCK_HOST -p $LOCK_PORT --user $LOCK_USER -n $LOCK_DATABASE ${LOCK_TLS:+--tls} \\
      --cacert $LOCK_TLS_CA --cert $LOCK_TLS_CERT --key $LOCK_TLS_KEY --sni $LOCK_TLS_NAME "$@" </dev/null
  }
  env | grep ^LOCK_; echo @fencepost ready
  read -r _; echo "@fencepost error $LOCK_URL"
  read -r _; echo "@fencepost error $(printf %490s | tr ' ' .)$LOCK_PASSWORD"
  while read -r call id lease wait key; do
    [ $call = release ] && reply=$(redis DEL $held) || reply=$(redis SET $key 1 NX PX $lease) held=${key:-$held}
    case $reply in OK | 1) echo @fencepost yes ;; "") echo @fencepost no ;; *) echo "@fencepost error $reply" ;; esac
  done
"""


@pytest.fixture
def serve(tmp_path):
    """Return a function that starts a server and returns its address."""
    team.certificate(tmp_path)
    with contextlib.ExitStack() as stack:

        def serve(script):
            port, spare = free_ports(2)
            environment = {**os.environ, "PW": team.PASSWORD}
            argv = shell(script, port, spare).argv
            server = stack.enter_context(subprocess.Popen(argv, cwd=tmp_path, env=environment, start_new_session=True))
            stack.callback(os.killpg, server.pid, signal.SIGKILL)
            return f"127.0.0.1:{port}"

        yield serve


def run(folder, library, fields):
    scenario = f"library: {library}\ntime_limit: 3s\nchecks: [mutual-exclusion]\n{team.WORKLOAD}{fields}"
    (folder / "s.yaml").write_text(scenario)
    code, output = team.fencepost(folder, "run", "s.yaml", "-v")
    team.assert_no_password(folder, output)
    return code, output


def grants(folder):
    events = map(json.loads, (folder / "store/latest/history.jsonl").read_text().splitlines())
    return sum((event.get("f"), event.get("type")) == ("acquire", "ok") for event in events)


@needs_program("redis-server")
@pytest.mark.parametrize(
    ("name", "text"),
    [("talks.py:Talkative", TALKATIVE_ADAPTER), ("talks.yaml", TALKATIVE_PROGRAM)],
    ids=["python", "program"],
)
def test_a_client_logs_in_and_what_it_says_is_masked(tmp_path, serve, name, text):
    (tmp_path / name.partition(":")[0]).write_text(text)
    for file in ("redis_py.py", "_access.py"):
        shutil.copy(SHIPPED / file, tmp_path)
    address = serve(REDIS)
    assert run(tmp_path, name, f"servers: ['rediss://app:$PW@{address}/2']\n{TLS}")[0] == 0
    assert grants(tmp_path) > 0
    history = (tmp_path / "store/latest/history.jsonl").read_text()
    assert f"rediss://app:***@{address}/2" in history
    assert "..***" in history
    assert "***" in (tmp_path / "store/latest/clients/client-0.log").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("library", "script", "user"),
    [
        pytest.param("etcd-lock", ETCD, "root", marks=needs_program("etcdctl"), id="etcd"),
        pytest.param("nats-kv", NATS, "app", marks=needs_program("nats-server"), id="nats"),
        pytest.param("mariadb-get-lock", MARIADB, "app", marks=needs_program("mariadbd"), id="mariadb"),
        pytest.param("postgresql-advisory", POSTGRESQL, "app", id="postgresql"),
    ],
)
def test_shipped_adapters_log_in(tmp_path, serve, library, script, user):
    fields = f"servers: ['{serve(script)}']\nauth: {{user: {user}, password: $PW}}\nready_timeout: 2m\n{TLS}"
    assert run(tmp_path, library, fields)[0] == 0
    assert grants(tmp_path) > 0


@pytest.mark.slow
@needs_program("redis-server")
@pytest.mark.parametrize(
    ("user", "tls", "complaint"),
    [("nobody", TLS, "WRONGPASS"), ("app", TLS.replace("lock", "other"), "not valid for 'other'")],
    ids=["user", "name"],
)
def test_a_rejected_login_is_explained(tmp_path, serve, user, tls, complaint):
    fields = f"servers: ['{serve(REDIS)}']\nauth: {{user: {user}, password: $PW}}\nready_timeout: 5s\n{tls}"
    code, output = run(tmp_path, "redis-py", fields)
    assert code == 255
    assert complaint in output
