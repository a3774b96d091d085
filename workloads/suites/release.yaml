suite: release
description: >-
  An audit of lockd's Docker image in a few minutes: kills, partitions, pauses, power failures, clock jumps and
  queues of waiters, and a deliberate bug that must be found.
scenarios:
  - {scenario: lease-rules, place: docker}
  - {scenario: mutex-kills, place: docker}
  - {scenario: mutex-partitions, place: docker}
  - {scenario: guarded-resource-pauses, place: docker}
  - {scenario: power-failures, place: docker}
  - {scenario: wall-clock-step, place: docker}
  - {scenario: waiter-queues, place: docker}
planted:
  - {scenario: every-node-grants, place: docker}
