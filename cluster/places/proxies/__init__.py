"""TCP proxies that cut, delay and shape links without a packet filter."""
