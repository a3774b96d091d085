"""A proxy for each client that records its requests and replies, and can drop or delay a single one."""
