"""A proxy per client that records requests and replies, and can stop a single one of them."""
