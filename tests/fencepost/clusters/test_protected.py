"""Servers with a password and TLS: clients get the credentials, and no stored file contains the password."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import shutil
import signal
import ssl
import subprocess

import pytest

from cluster import redaction, systems
from cluster.systems import mongodb, version_selection
from cluster.systems.base import Address, NodeUnreachable
from cluster.systems.credentials import Tls, tls_context
from cluster.systems.server import AS_USER, Handshake, ask, missing, shell
from fencepost import scenario as scenarios
from fencepost.scenario import adapters
from fencepost.scenario.adapters import SHIPPED
from tests.fencepost.clusters import team
from tests.fencepost.started import start
from tests.needed import needs, needs_program
from tests.patience import PATIENCE_S, until
from tests.ports import free_ports

TLS = "tls: {ca: tls/cert.pem, cert: tls/cert.pem, key: tls/key.pem, name: lock}\n"

#: Each serves on 127.0.0.1:$1 and demands TLS and the password $PW. $3 is the program; $2 and $4 are spare ports.
REDIS = """exec "$3" --bind 127.0.0.1 --port 0 --tls-port $1 --save "" --tls-cert-file tls/cert.pem \
  --tls-key-file tls/key.pem --tls-ca-cert-file tls/cert.pem --user default off --user app on ">$PW" '~*' '&*' +@all"""
REDIS_CLUSTER = f"""
printf '%040d 127.0.0.1:%s@%s myself,master - 0 0 1 connected 0-16383\\n' 1 $1 $2 >nodes.conf
{REDIS} --cluster-enabled yes --tls-cluster yes --cluster-port $2 --cluster-announce-ip 127.0.0.1
"""
SENTINEL = f"""
({REDIS.replace("$1", "$2")}) &
printf 'sentinel %s\\n' "monitor main 127.0.0.1 $2 1" "auth-user main app" "auth-pass main $PW" >sentinel.conf
{REDIS.replace("--bind", "sentinel.conf --sentinel --tls-replication yes --bind")}
"""
MYSQL = """
common="--no-defaults --user=$(id -un) --datadir=$PWD/db --skip-log-bin --performance-schema=OFF"
"$3" $common --initialize-insecure --auto-generate-certs=OFF --innodb-flush-method=nosync
echo "CREATE USER app IDENTIFIED BY '$PW' REQUIRE X509;" >init.sql
exec "$3" $common --socket= --mysqlx=OFF --bind-address=127.0.0.1 --port=$1 --skip-name-resolve --host-cache-size=0 \
  --init-file=$PWD/init.sql --ssl-ca=$PWD/tls/cert.pem --ssl-cert=$PWD/tls/cert.pem --ssl-key=$PWD/tls/key.pem
"""
CONSUL = """
CHECKPOINT_DISABLE=1 exec "$3" agent -server -bootstrap -data-dir db -node n1 -bind 127.0.0.1 -hcl "
disable_update_check = true, session_ttl_min = \\"1s\\", performance { raft_multiplier = 1 }
ports { https = $1, server = $2, serf_lan = $4, http = -1, dns = -1, serf_wan = -1, grpc = -1 }
verify_incoming_https = true, ca_file = \\"tls/cert.pem\\"
cert_file = \\"tls/cert.pem\\", key_file = \\"tls/key.pem\\"
acl { enabled = true, default_policy = \\"deny\\", tokens { master = \\"$PW\\", agent = \\"$PW\\" } }"
"""
#: The first user can be created from loopback without a login.
MONGODB = """
mkdir db; cat tls/cert.pem tls/key.pem >pair.pem
exec "$3" --bind_ip 127.0.0.1 --port $1 --dbpath db --nounixsocket --quiet --wiredTigerCacheSizeGB 0.25 --auth \
  --tlsMode requireTLS --tlsCertificateKeyFile pair.pem --tlsCAFile tls/cert.pem \
  --setParameter diagnosticDataCollectionEnabled=false
"""
S3 = """
mkdir certs; cp tls/cert.pem certs/public.crt; cp tls/key.pem certs/private.key
export MINIO_UPDATE=off MINIO_CALLHOME_ENABLE=off MINIO_BROWSER=off MINIO_ROOT_USER=app MINIO_ROOT_PASSWORD="$PW"
exec "$3" server --address 127.0.0.1:$1 --config-dir config --certs-dir certs db
"""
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
TALKATIVE_COMMAND = """
server: redis
wrap: sh -c 'printenv LOCK_PASSWORD >&2; exec "$@"' {key} {command}
"""


@pytest.fixture
def serve(tmp_path):
    """Return a function that starts a server and returns its address."""
    team.certificate(tmp_path)
    with contextlib.ExitStack() as stack:

        def serve(script, program="redis-server"):
            port, spare, other = free_ports(3)
            environment = {**os.environ, "PW": team.PASSWORD}
            argv = shell(script, port, spare, program, other).argv
            server = stack.enter_context(subprocess.Popen(argv, cwd=tmp_path, env=environment, start_new_session=True))
            stack.callback(os.killpg, server.pid, signal.SIGKILL)
            return f"127.0.0.1:{port}"

        yield serve


def run(folder, library, fields):
    claim = "read-write" if library == "pals" else "mutual-exclusion"
    scenario = f"library: {library}\ntime_limit: 3s\nchecks: [{claim}]\n{team.WORKLOAD}{fields}"
    (folder / "s.yaml").write_text(scenario)
    code, output = team.fencepost(folder, "run", "s.yaml", "-v")
    team.assert_no_password(folder, output)
    return code, output


def write_adapter(folder, name, text):
    (folder / name.partition(":")[0]).write_text(text)
    for file in ("redis_py.py", "_access.py"):
        shutil.copy(SHIPPED / file, folder)


def grants(folder):
    events = map(json.loads, (folder / "store/latest/history.jsonl").read_text().splitlines())
    return sum((event.get("f"), event.get("type")) == ("acquire", "ok") for event in events)


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
@pytest.mark.parametrize(
    ("name", "text"),
    [("talks.py:Talkative", TALKATIVE_ADAPTER), ("talks.yaml", TALKATIVE_PROGRAM)],
    ids=["python", "program"],
)
def test_a_client_logs_in_and_what_it_says_is_masked(tmp_path, serve, name, text):
    write_adapter(tmp_path, name, text)
    address = serve(REDIS)
    assert run(tmp_path, name, f"servers: ['rediss://app:$PW@{address}/2']\n{TLS}")[0] == 0
    assert grants(tmp_path) > 0
    history = (tmp_path / "store/latest/history.jsonl").read_text()
    assert f"rediss://app:***@{address}/2" in history
    assert "..***" in history
    assert "***" in (tmp_path / "store/latest/clients/client-0.log").read_text()


#: For each system: its script, and the shipped adapters that log in to it.
LOGINS = {
    "redis": (
        REDIS,
        "redis-py redis-py:Impatient redis-py:FromUrl celery-singleton dramatiq portalocker portalocker:Patient pottery"
        " python-redis-lock python-redis-lock:FromUrl python-redis-lock:Redis4 redbeat redis-asyncio redis-lock-py"
        " redlock-py sherlock walrus",
    ),
    "redis-cluster": (REDIS_CLUSTER, "redis-cluster"),
    "redis-sentinel": (SENTINEL, "redis-sentinel"),
    "valkey": (REDIS, "valkey"),
    "etcd": (ETCD, "etcd-lock etcd-lock-service"),
    "nats": (NATS, "nats-kv"),
    "mariadb": (MARIADB, "mariadb-get-lock"),
    "mysql": (MYSQL, "mysql-get-lock"),
    "postgresql": (POSTGRESQL, "postgresql-advisory pals sqlalchemy-dlock"),
    "consul": (CONSUL, "consul"),
    "mongodb": (MONGODB, "mongodb"),
    "s3": (S3, "s3"),
}


def create_mongodb_user(folder, address):
    tls = Tls(*(str(folder / "tls" / name) for name in ("cert.pem", "cert.pem", "key.pem")))
    request = mongodb.request(createUser="app", pwd=team.PASSWORD, roles=["root"])
    host, port = address.split(":")

    def created():
        handshake = Handshake(tls_context(tls, check_name=True), "lock")
        with contextlib.suppress(NodeUnreachable):
            return asyncio.run(ask(Address(host, int(port)), PATIENCE_S, request, until=b"\x01ok\0", tls=handshake))

    until(created, "MongoDB's first user", PATIENCE_S)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("name", "library"),
    [
        pytest.param(name, library, marks=needs(missing(systems.create(name))), id=library)
        for name, (_, libraries) in LOGINS.items()
        for library in libraries.split()
    ],
)
def test_shipped_adapters_log_in(tmp_path, serve, name, library):
    system = systems.create(name)
    version_selection.take(system, print)
    address, user = serve(LOGINS[name][0], system.program), "root" if name == "etcd" else "app"
    if name == "mongodb":
        create_mongodb_user(tmp_path, address)
    fields = f"servers: ['{address}']\nauth: {{user: {user}, password: $PW}}\nready_timeout: 2m\n{TLS}"
    assert run(tmp_path, library, fields)[0] == 0
    assert grants(tmp_path) > 0


def test_every_shipped_adapter_logs_in_or_is_refused():
    files = {file.stem for suffix in ("py", "yaml") for file in SHIPPED.glob(f"[!_]*.{suffix}")}
    tested = {adapters.find(one, None).file.stem for _, libraries in LOGINS.values() for one in libraries.split()}
    assert files - adapters.WITHOUT_CREDENTIALS == tested | {"kubernetes", "kubernetes_aio"}


@pytest.mark.parametrize(
    ("fields", "complaint"),
    [
        ("library: kazoo\nservers: [a:1]\ntls: true", "tls: found TLS for kazoo, whose adapter does not support"),
        ("library: laravel\nservers: [a:1]\nauth: {password: $PW}", "auth: found a login for laravel"),
        ("library: tooz-redis\nservers: ['redis://:$PW@a:1']", "servers: found a login for tooz-redis"),
        ("library: kubernetes\nservers: [a:1]\nauth: {password: $PW}", "auth: found a token without `tls`"),
    ],
)
def test_credentials_that_would_be_ignored_are_refused(tmp_path, monkeypatch, fields, complaint):
    monkeypatch.setenv("PW", team.PASSWORD)
    monkeypatch.setattr(redaction, "_spellings", ())
    (tmp_path / "s.yaml").write_text(f"{fields}\ntime_limit: 9s\n{team.WORKLOAD}")
    with pytest.raises(scenarios.ScenarioError, match=complaint):
        scenarios.load(tmp_path / "s.yaml")


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
@pytest.mark.parametrize(
    ("name", "text"),
    [("talks.py:Talkative", TALKATIVE_ADAPTER), ("talks.yaml", TALKATIVE_PROGRAM), ("talks.yaml", TALKATIVE_COMMAND)],
    ids=["python", "program", "command"],
)
def test_a_killed_harness_leaves_no_password(tmp_path, serve, name, text):
    write_adapter(tmp_path, name, text)
    fields = f"library: {name}\nservers: ['rediss://app:$PW@{serve(REDIS)}']\ntime_limit: 5m\n"
    (tmp_path / "s.yaml").write_text(fields + TLS + team.WORKLOAD)

    def logged():
        return any(b"***" in log.read_bytes() for log in tmp_path.glob("store/**/clients/*.log"))

    with start("run", "s.yaml", cwd=tmp_path, env={"PW": team.PASSWORD}) as harness:
        try:
            until(lambda: logged() or harness.poll() is not None, "a masked password in a log", PATIENCE_S)
        finally:
            harness.kill()
    assert harness.returncode == -signal.SIGKILL
    team.assert_no_password(tmp_path, "")


@pytest.mark.live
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


@needs_program("openssl")
def test_a_probe_reads_the_reply_of_a_tls_server_that_closes_first(tmp_path, monkeypatch):
    tls = team.certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tls / "cert.pem", tls / "key.pem")
    handshake = Handshake(ssl.create_default_context(cafile=tls / "cert.pem"), "lock")

    read = asyncio.StreamReader.read

    async def late_read(reader, size):
        data = await read(reader, size)
        for _ in range(10):  # lets the loop finish closing the transport
            await asyncio.sleep(0)
        return data

    monkeypatch.setattr(asyncio.StreamReader, "read", late_read)

    async def reply(reader, writer):
        writer.write(await reader.readline())
        writer.close()

    async def probe():
        async with await asyncio.start_server(reply, "127.0.0.1", 0, ssl=context) as server:
            return await ask(Address(*server.sockets[0].getsockname()), PATIENCE_S, b"ping\n", tls=handshake)

    assert asyncio.run(probe()) == b"ping\n"
