name: empty
#! workload: found nothing; expected the fields {every_workloads_fields}
#! time_limit: found nothing; expected a number with a unit, such as 500ms, 60s or 2m
