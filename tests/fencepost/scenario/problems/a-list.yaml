- time_limit: 60s
#! found a list; expected fields: {fields}
