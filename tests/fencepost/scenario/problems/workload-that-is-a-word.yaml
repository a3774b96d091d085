time_limit: 60s
workload: mutex
#! 2: workload: found 'mutex'; expected fields: {workload_fields}
