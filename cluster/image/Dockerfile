# The node image: Python, the packet filter tools, and lockd with its libraries.
# `fencepost image build` provides the directories "libraries" and "sources" and chooses the base: an official Python
# image, or one built here that already has a packet filter.
ARG BASE=python:3.11-slim-bookworm
FROM ${BASE}

RUN { command -v nft || command -v iptables; } >/dev/null || { \
      apt-get update && \
      apt-get install -y --no-install-recommends iproute2 iptables nftables && \
      rm -rf /var/lib/apt/lists/*; }

ENV PYTHONPATH=/opt/fencepost PYTHONUNBUFFERED=1

# Compile now, because nodes do not run as root and cannot write bytecode. Libraries come first: they seldom change.
COPY libraries /opt/fencepost
RUN python3 -m compileall -q /opt/fencepost
COPY sources /opt/fencepost
RUN python3 -m compileall -q /opt/fencepost/cluster
