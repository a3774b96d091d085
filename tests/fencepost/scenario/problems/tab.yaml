time_limit: 60s
workload:
  resource:
	kind: mutex
#! 4: found a syntax error: while scanning for the next token: found character '\t' that cannot start any token; expected valid YAML, indented with spaces
