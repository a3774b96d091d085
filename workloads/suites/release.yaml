suite: release
description: >-
  An audit of lockd's Docker image: the rules of a lock, queues, clients that give up, kills, partitions, pauses, power
  failures and clock jumps, and a deliberate bug that must be found.
# `python -m bench.release_audit` shows which mutants of lockd each scenario is the first to fail.
scenarios:
  - {scenario: fair-queue, place: docker}
  - {scenario: slow-clean-up, place: docker}
  - {scenario: abandoned-calls, place: docker}
  - {scenario: cold-reads, place: docker}
  - {scenario: left-behind-twice, place: docker}
  - {scenario: snapshot-restarts, place: docker}
  - {scenario: lease-rules, place: docker}
  - {scenario: impatient-clients, place: docker}
  - {scenario: stale-answers, place: docker}
  - {scenario: deaf-leader, place: docker}
  - {scenario: two-halves, place: docker}
  - {scenario: deposed-leaders, place: docker}
  - {scenario: lost-grants, place: docker}
  - {scenario: wall-clock-step, place: docker}
  - {scenario: waiter-queues, place: docker}
  - {scenario: power-failures, place: docker}
  - {scenario: ghosts, place: docker}
  - {scenario: many-locks, place: docker}
  - {scenario: mutex-partitions, place: docker}
  - {scenario: mutex-kills, place: docker}
  - {scenario: guarded-resource-pauses, place: docker}
planted:
  - {scenario: every-node-grants, place: docker}
