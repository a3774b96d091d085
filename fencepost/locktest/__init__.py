"""`fencepost test`: every fault at every request of a lock's protocol.

A fault aimed by the clock rarely lands between two requests, but a lock's protocol is only a few requests long, so they
can be enumerated. `baseline_cases` puts a client through each call without faults, `baseline_requests` lists the
requests that it sent, and `request_cases` makes one case per request and fault. `standard_cases` and `server_cases`
need no trace.

Every case is an ordinary scenario, judged by the ordinary checker. Its steps follow one another rather than the clock,
so it takes the same course on a slow machine. `case_executor` runs one, `scheduler` runs all, and `summary` is the
result.
"""
