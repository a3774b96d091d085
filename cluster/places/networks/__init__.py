"""Networks for the place `local`: namespace-based hosts with packet filters, or proxies on loopback."""
