time_limit: 60s
#! workload: found nothing; expected the fields {every_workloads_fields}
