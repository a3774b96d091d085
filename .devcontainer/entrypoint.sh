# Starts a Docker engine if the container is privileged, and then runs the arguments.
# The host's engine would not do: it sees neither this container's directories nor its faulty disks.
set -eu
LOG=/var/log/dockerd.log
CGROUP=/sys/fs/cgroup
DELEGATIONS_MAX=20

engine_answers() {
  [ -S /run/docker.sock ] && docker version >/dev/null 2>&1
}

# With cgroup v2, a group can limit its children only while it has no process of its own.
delegate_once() {
  mkdir -p $CGROUP/main || return 1
  for process in $(cat $CGROUP/cgroup.procs); do
    echo "$process" 2>/dev/null >$CGROUP/main/cgroup.procs || true  # it may have exited
  done
  for controller in $(cat $CGROUP/cgroup.controllers); do
    echo "+$controller" >$CGROUP/cgroup.subtree_control || return 1
  done
}

# The editor starts processes meanwhile, and one that arrives after the move makes the write fail.
delegate_cgroups() {
  for _ in $(seq $DELEGATIONS_MAX); do
    if delegate_once 2>$LOG; then return 0; fi
    sleep 0.1
  done
  echo "the cgroup controllers could not be delegated in $DELEGATIONS_MAX attempts" >>$LOG
  return 1
}

start_engine() {
  # A condition calls this function, so `set -e` is off.
  if [ -e $CGROUP/cgroup.type ]; then delegate_cgroups || return 1; fi
  rm -f /run/docker.pid /run/docker/containerd/containerd.pid  # a restarted container still has them
  setsid dockerd >$LOG 2>&1 </dev/null &
  for _ in $(seq 120); do
    if engine_answers; then return 0; fi
    kill -0 $! 2>/dev/null || break
    sleep 0.5
  done
  return 1
}

# Only root in a privileged container may create namespaces.
if unshare --net true 2>/dev/null && ! engine_answers && ! start_engine; then
  echo "Docker did not start, so Compose projects cannot be tested. The end of $LOG:" >&2
  tail -n 5 $LOG >&2
fi
exec "$@"
