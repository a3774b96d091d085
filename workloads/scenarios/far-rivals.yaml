# One node restarts constantly. The other two have a slow, lossy link, so their terms end often and both request its
# vote in the same term. It votes for one and restarts before the other's request arrives. A vote must survive a crash,
# so that the term has only one leader.
name: far-rivals
nodes: 3
seed: 5
time_limit: 60s
workload: {kind: mutex, clients: 2, keys: 2, rate: 1/s, lease: 1s, hold: 5ms..60ms, timeout: 1s}
nemesis:
  - {fault: loss, target: all, share: 35%, at: 500ms, for: 59s}
  - {fault: delay, cuts: [[n2, n3], [n3, n2]], delay: 200ms..250ms, at: 500ms, for: 59s}
  - {fault: crash-loop, target: [n1], down: 20ms..50ms, up: 200ms..300ms, at: 500ms, for: 59s}
checks: [linearizable, fencing, recovery]
# The subject is elections, which `agreement` judges. Leaders rarely last long enough to serve a client.
coverage: {grants: 0, contended: 0, leader_changes: 1, stops: 1, links: 1}
expect: valid
