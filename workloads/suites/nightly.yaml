suite: nightly
description: >-
  Every lockd scenario once, then again with fresh seeds until the time is up (--for), favouring those that take longest
  to find a bug; and a deliberate bug that must be found.
# The weights are those at the end of bench/kill-matrix.md.
scenarios:
  - {scenario: mutex-kills, weight: 2}
  - {scenario: mutex-partitions, weight: 5}
  - guarded-resource-pauses
  - asymmetric-links
  - lossy-links
  - {scenario: duplicated-messages, weight: 4}
  - corrupt-links
  - clock-step
  - {scenario: wall-clock-step, weight: 2}
  - {scenario: power-loss, weight: 2}
  - {scenario: torn-writes, weight: 9}
  - {scenario: slow-disk-takes-over, weight: 16}
  - cold-restart
  - {scenario: rolling-membership, weight: 6}
  - {scenario: waiter-queues, weight: 3}
  - mass-expiry
  - {scenario: stale-leader-read, weight: 7}
  - {scenario: ghosts, weight: 6}
  # Simulated scenarios for the remaining mutants.
  - {scenario: close-elections, weight: 22, place: sim}
  - {scenario: commit-waits-for-disk, weight: 27, place: sim}
  - {scenario: contended-key, weight: 2, place: sim}
  - {scenario: damaged-disk, weight: 9, place: sim}
  - {scenario: deaf-leader, weight: 5, place: sim}
  - {scenario: figure-8, weight: 12, place: sim}
  - {scenario: first-come, weight: 3, place: sim}
  - {scenario: grants-in-flight, weight: 2, place: sim}
  - {scenario: late-ghost-release, weight: 15, place: sim}
  - {scenario: lease-reset-on-failover, weight: 2, place: sim}
  - {scenario: left-behind-twice, weight: 9, place: sim}
  - {scenario: mixed-leases, weight: 2, place: sim}
  - {scenario: orphaned-grants, weight: 4, place: sim}
  - {scenario: rejoin-without-prevote, weight: 10, place: sim}
  - {scenario: release-retry-steals, weight: 3, place: sim}
  - {scenario: replace-cut-off, weight: 11, place: sim}
  - {scenario: restart-from-snapshot, weight: 2, place: sim}
  - {scenario: snapshot-hole, weight: 15, place: sim}
  - {scenario: two-halves, weight: 4, place: sim}
  - {scenario: voter-restarts, weight: 5, place: sim}
  - {scenario: waiter-timeout-race, weight: 2, place: sim}
planted:
  - every-node-grants
