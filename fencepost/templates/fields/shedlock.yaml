# ShedLock, from the messages in DefaultLockingTaskExecutor. One file per instance.
# Needs the level DEBUG for net.javacrumbs.shedlock, and the thread in square brackets or in the field `thread_name`.
pattern: '(?P<thread_name>(?:\[(?![^\[\]]*\d\d:\d\d)[^\[\]]*\] ?)+)'
events:
  granted: {regex: "Locked '(?P<lock>.*)', lock will be held at most until (?P<until>[\\w:.+-]+)"}
  released: {regex: "Task finished, lock '(?P<lock>.*)' (?:will be )?released"}
  refused: {regex: "Not executing '(?P<lock>.*)'\\. It's locked"}
optional: [refused]
lease: until
key: lock
process: [log_file, thread_name]
host: log_file
