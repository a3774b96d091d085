pattern: '(?P<pid>\d+) --- \[ *(?P<thread>\S+)\]'
events:
  granted: {regex: 'took lock (?P<lock>\S+)'}
  released: {regex: 'freed lock (?P<lock>\S+)'}
key: lock
process: [pid, thread]
host: file
