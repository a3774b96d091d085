# Patroni's leader lock, from the messages in patroni/ha.py of release 4.1. One cluster, one file per member.
# A leader counts as working until it starts to demote itself. PostgreSQL may accept writes for longer.
events:
  granted:
    - "*promoted self to * by acquiring session lock*"
    - "*acquired session lock as a leader*"
    - "*initialized a new cluster*"
  holds:
    - "*no action.* leader with the lock*"
    - "*promoted self to * had the session lock*"
    - "*updated leader lock during restart*"
    - "*continue to run as a leader because failsafe mode is enabled*"
  releases: {regex: '[Dd]emoting self'}
  released: {regex: 'Leader key released|removed leader lock'}
  refused: {regex: 'failing to obtain lock|a secondary, and following'}
optional: [granted, holds, releases, released, refused]
# A leader that shuts down logs no release.
silent_stop: true
key: {is: leader}
process: log_file
