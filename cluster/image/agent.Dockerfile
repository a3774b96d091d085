# The agent image: Python, the packet filter tools, and the modules that run beside a user's own containers.
# It has as few steps as possible, because some storage drivers compare the whole file system after each.
ARG BASE=python:3.11-slim-bookworm
FROM ${BASE}
COPY sources /

# Official Python images have no bytecode. Without the import, every agent would compile the standard library again.
RUN { command -v nft || command -v iptables; } >/dev/null || { \
      apt-get update && \
      apt-get install -y --no-install-recommends iptables nftables && \
      rm -rf /var/lib/apt/lists/*; } && \
    python3 -c "import runpy, cluster.places.agents.network_agent, cluster.places.processes.process_tree_clock"
