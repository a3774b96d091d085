"""`fencepost test`: injects each fault at each request of a lock's protocol.

A timed fault rarely lands between two requests, but a lock's protocol has only a few requests, so they can be
enumerated. `baseline_cases` runs each client call without faults, `baseline_requests` lists the requests that the call
sent, and `request_cases` makes one case per request and fault. `standard_cases` and `server_cases` do not depend on
that list. `sequences` generates further situations.

Every case is an ordinary scenario, judged by the ordinary checker. Each step waits for the previous one rather than for
a fixed time, so a case behaves the same on a slow machine. `case_executor` runs one case, `scheduler` runs all of them,
and `result_aggregation` builds the result.
"""
