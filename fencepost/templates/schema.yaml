# What an editor shows for each field of a scenario or a suite, as `field: TYPES | description`.
# A type is a section of this file, or a value in fencepost/scenario/schema.py. `TYPE[]` is one of them or a list.
scenario:
  name: text | The name of the run directory. By default, that of the file.
  system: system | The server, or your own as module:Class. By default, the adapter's, or lockd.
  library: text | The adapter of the lock to test.
  version: text versions | The version of the library, or else of the server.
  python: text | The Python version of a library's clients.
  mutant: mutant | A deliberate bug in lockd.
  place: &place place | Where the nodes run.
  servers: text[] | The addresses or URLs of servers that are already running.
  image: text image | The container image of the nodes.
  compose: text[] compose | The Compose project of the nodes.
  leader: text probe | How to ask a container whether it is the leader.
  replica: text probe | How to ask a container for its replicated state.
  auth: auth | The credentials for the servers.
  tls: boolean tls | Connect with TLS. `true` trusts the system's authorities.
  ready_timeout: duration | How long the nodes may take to start.
  hosts: &hosts text | The file that lists the SSH hosts.
  network: &network network | How local nodes are connected.
  outside: text[] | The addresses outside the cluster that the nodes need, as HOST:PORT.
  nodes: &nodes integer | The number of nodes.
  snapshot_every: integer | The number of log entries between snapshots.
  simulation: simulation | Unusual settings for a simulated lockd.
  seed: &seed integer | The seed of every random choice.
  time_limit: &time_limit duration | The duration of the load, such as 30s. Start-up and recovery are extra.
  assumptions: assumptions | The bounds by which the lock is judged.
  roles: roles | Names for nodes, each with the kind of node that it stands for at its first use.
  repeat: integer | The most rounds of a story.
  workload: workload | What the clients do.
  nemesis: fault[] random | The faults, or `random`.
  recovery: recovery | With `quorum`, a random majority must first serve while the other nodes are down.
  checks: check[] | What must hold.
  fail_on_log: text[] | Regular expressions for the nodes' log lines that fail the run.
  coverage: coverage | The minimums without which the run does not pass.
  expect: valid expectation | The result with which the scenario passes in a suite.
  reproduces: reproduces | The bug that a replay looks for.
  test: depth test | Run `fencepost test` on the library instead of a workload.
workload:
  kind: workload_kind | What a client does in each turn.
  clients: integer | The number of clients.
  keys: integer | The number of locks.
  rate: text | The most operations of all clients together, such as 200/s.
  lease: duration | The lease that an acquire asks for, such as 2s.
  hold: duration | How long a lock is held, such as 50ms..500ms.
  wait: duration | How long an acquire may wait.
  overrun: text | The share of holders that outlive their lease, such as 5%.
  reads: text | The share of turns that only inspect a lock.
  timeout: duration | The time beyond `wait` after which a call's outcome is unknown.
  operations: integer | The most operations of each client.
  names: key_names | With `alike`, keys differ only in case, accents or the last character.
  left: integer | The number of extra keys that are never released.
  shared: integer | The number of clients on each connection.
  steps: step[] | Calls in a fixed order, which replace the random turns.
  load: integer | The number of clients that make random calls beside the steps.
  keepers: integer | The number of further clients that hold locks across faults. 0 turns them off.
  rules: boolean | Before the load, try each rule of a lock, such as the length of a lease and a late release.
  prefix: text | A prefix for every key.
  wire: boolean | Record the clients' requests.
  latency: duration | Lengthen the round trips of recorded requests, which widens races.
  host_names: boolean | Give each Python client of a file lock its own host name.
  write_delay: duration | The latency of writes to the resource, such as 0s..20ms.
step:
  id: &id text | A name by which other steps and faults refer to this one.
  after: &after text[] | The events to wait for, such as STEP, FAULT.healed or NODE.serves.
  at: &at duration | The start, counted from the start of the load or from `after`.
  when: &when trigger | A log line or a counter to wait for.
  client: integer | The client's number, from 0.
  do: action | The call. `wait` and `lead` need no client.
  key: text | The lock's name. By default, the grant's key or the only one.
  lease: duration | The lease of an acquire or a renewal.
  wait: duration | How long an acquire may wait.
  value: value | The call's arguments, as in a history.
  grant: text | A name for an acquire's grant. By default, a step uses its client's latest one.
  lose: message | Lose this message of the call.
  retry: duration | For this long, repeat an acquire until it is granted, or another call until its outcome is known.
  until: text[] | The events that end the repetition, or `answer` to accept a refusal too.
  turns: integer | Acquire and release this many times.
  hold: duration | How long each turn holds the lock, and then rests.
  thread: integer | The client's thread or task that makes the call.
  child: integer | The forked child that makes the call, from 1.
  instance: integer | The client's adapter object that makes the call.
  reuse: boolean | Acquire with the same lock object as before.
  cancel: duration | Cancel an asynchronous call after this time.
  callback_raises: boolean | Make an election's `started` callback raise.
  slow_files: duration | Delay each change that the call makes to a file.
  node: text | The node or role that the client uses.
  needs: result[] | The result without which the story did not happen.
  expect: result[] | The result that a correct lock gives. Any other is a bug.
  within: duration | The time in which the result must come.
  must_serve: boolean | With `id` and `retry`, getting no free lock within `assumptions.recovery` is an outage.
value:
  lease_ms: integer | The lease, in milliseconds.
  wait_ms: integer | How long the acquire may wait, in milliseconds.
  abandon_ms: integer | Disconnect this many milliseconds after the request.
  token: integer | The fencing token to send.
  grant: integer | The grant to use, for a lock without tokens.
  data: integer | The value to write.
  guarded: boolean | Use the resource that checks tokens.
  shared: boolean | Acquire a read lock.
fault:
  fault: fault_kind | The kind of fault.
  target: target[] | A target such as `leader`, a role, or a list of nodes, roles or clients.
  shape: shape | The shape of the affected links.
  cuts: links | The affected links, each as [from, to].
  every: duration | The period, which is longer than `for`.
  for: duration | How long the fault lasts.
  until: text[] | The events that end the fault.
  step: text | The step whose request the fault hits.
  <<: {id: *id, after: *after, at: *at, when: *when}
trigger:
  log: text | A regular expression for a node's log line.
  counter: text | A node's counter, such as grants.
  grows: integer | By how much the counter must grow.
  after: duration | A further delay.
  node: text | The node or role to watch.
assumptions:
  clock_error: text | The rate error of lease clocks, such as 1%.
  late: duration | How long a lock may outlive its lease.
  leader_changes: integer | How often the leader may change.
  progress: duration | How long a connected majority may serve no client.
  overtaking: duration | How much later a client must have asked to count as overtaking.
  recovery: duration | How long the service may take to serve after a fault.
  connects_to: connects_to | The nodes that a client uses, if the adapter does not declare them.
  quorum: quorum | The nodes that the service needs, if the adapter does not declare them.
  expiry_factor: text | How many leases a lock may take to expire, from 1 to 10.
  settle: settle | Whether the nodes' log resolves calls of unknown outcome.
expectation:
  invalid: check[] | The checks that must fail.
  tolerated: check[] | More severe checks that may fail beside those in `invalid`.
  excused: check[] | The checks that may be undecided, because a fault breaks an assumption.
reproduces:
  bug: text | What went wrong first, such as `lost grant`.
  checks: check[] | The checks that the bug fails.
  seen: text | The runs that showed it, such as `9 of 10`.
  needs: fault_kind[] | The faults without which it did not show.
  not_with: fault_kind[] | The weaker faults that were not enough.
  step: text | The step at which it showed.
  across: text[] | The faults across which a passing run must have tested the check.
  digest: text | Identifies the story that failed, so that a replay notices edits.
versions:
  library: text | The library's version.
  server: &server_version text | The server's version.
simulation:
  late: text | The share of peer messages that arrive again, up to ten seconds later.
  election: duration | The election timeout.
  chunk: integer | The snapshot bytes in each message.
  entries: integer | The most entries in each append.
  batch: duration | The interval whose inputs a node processes together.
compose:
  file: text[] | The Compose file, or several to merge.
  services: text[] | The lock servers, as NAME or NAME:PORT.
  <<: &containers
    port: integer | The container port for clients.
    data: text[] | The directories for disk faults.
    previous: text | The image to upgrade from.
    substitute: text | An image that replaces those of the same repository.
    commands: mapping | Operators' commands, by name.
    variables: mapping text[] | Values for variables that the environment does not set.
image:
  name: text | The image.
  command: text[] | The command, in which {node} is the node's host name.
  environment: mapping text[] | The environment variables.
  <<: *containers
probe:
  http: text | The path to GET.
  port: integer | The HTTP port. By default, the client port.
  command: text[] | A command to run in the container. A list runs without a shell.
  match: text | A regular expression that the answer must contain.
auth:
  user: text | The user name.
  password: text | An environment variable, such as $PASSWORD.
  password_file: text | A file with the password.
tls:
  ca: text | The file of trusted authorities.
  cert: text | The file of the client's certificate.
  key: text | The file of the client's private key.
  name: text | The name in the server's certificate.
test:
  <<: &cases
    thorough: boolean | Also test every combination, pairs of faults, and long holds.
    lease: duration | The lease, from 2s to 2m.
    only: text[] | Run the cases whose name contains one of these.
    fork: boolean | Whether Python clients may be forks of one process.
    for: duration | Run the most valuable cases that fit into this time.
  search: search | Search a cluster with random faults instead of running the cases.
  explore: explore | Run random sequences of actions after the cases.
  promises: text[] | Run only the cases of these promises, as an audit does.
search:
  kinds: fault_kind[] | The faults to draw from.
  nodes: *nodes
  periods: integer | The number of periods of faults.
  keep_going: &keep_going boolean | Continue after a bug.
  until: check | The check whose violation ends the search.
  skip: text[] | The moves to leave out.
  races: text[] | Composed races to run again, and to vary.
explore:
  cases: integer | The number of sequences.
  keep_going: *keep_going
suite:
  suite: text | The suite's name. By default, that of the file.
  description: text | Free text.
  scenarios: any_entry[] | What to run. Paths are relative to this file.
  planted: any_entry[] | Scenarios with a deliberate bug. Each suite run picks one, and must find it.
entry:
  scenario: text | The scenario's path or shipped name.
  seeds: text[] | Run once for each seed of a list, or of a range such as 0..9.
  matrix: matrix | Run once for each combination of these lists.
  library: text | Run the scenario on this adapter instead.
  <<:
    - {place: *place, network: *network, seed: *seed, nodes: *nodes, time_limit: *time_limit}
    - {server_version: *server_version}
    - &entry
      weight: integer | With --for, the entry's share of repeated runs.
      compose: text[] | The Compose files of the adapter's servers.
      hosts: *hosts
test_entry:
  test: text | The adapter on which to run `fencepost test`.
  <<: [*cases, *entry]
fuzz_entry:
  fuzz: text | The adapter on which to run `fencepost fuzz`.
  <<: *entry
