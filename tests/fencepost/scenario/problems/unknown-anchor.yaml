time_limit: 60s
workload: *missing
#! 2: found a syntax error: found undefined alias 'missing'; expected valid YAML
