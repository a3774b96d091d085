# Leader election of Kubernetes' client-go, from the messages in tools/leaderelection/leaderelection.go.
# One file per pod. Older releases name the lease in the text, newer ones in the field `lock`.
# Renewals are logged only with -v=5. Without them, add a `holds` rule for a line that only your leader logs.
events:
  asks: {regex: '[Aa]ttempting to acquire leader lease(?: +(?P<lock>\S+?))?\.\.\.'}
  granted: {regex: '[Ss]uccessfully acquired lease(?: (?P<lock>[\w./-]++)(?!=))?'}
  holds: {regex: '[Ss]uccessfully renewed lease(?: (?P<lock>[\w./-]++)(?!=))?'}
  releases: {regex: '[Ff]ailed to renew lease(?: (?P<lock>[\w./-]++)(?!=))?'}
optional: [asks, granted, holds, releases]
# A leader that is cancelled between two renewals logs nothing.
silent_stop: true
key: lock
process: log_file
