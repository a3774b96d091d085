# Fencepost with its tools and a Docker engine of its own. docs/start/install.md says how to run it.
ARG BASE=debian:trixie-slim
FROM ${BASE}

RUN apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      ca-certificates docker-buildx docker-cli docker-compose docker.io fuse3 git iproute2 make mmdebstrap nftables \
      openssh-client python3-venv tini && \
    rm -rf /var/lib/apt/lists/*

COPY requirements.lock /usr/src/fencepost/
RUN python3 -m venv /opt/fencepost && \
    /opt/fencepost/bin/pip install --no-cache-dir --require-hashes -r /usr/src/fencepost/requirements.lock

COPY . /usr/src/fencepost
# Git on Windows may have checked out the link to the manual as a plain file.
RUN ln -sfn ../docs /usr/src/fencepost/fencepost/docs && \
    /opt/fencepost/bin/pip install --no-cache-dir --no-deps --no-build-isolation /usr/src/fencepost && \
    ln -s /opt/fencepost/bin/fencepost /opt/fencepost/bin/lockd /usr/local/bin

# The engine's overlay file systems cannot lie on the container's own.
VOLUME /var/lib/docker
WORKDIR /project
ENTRYPOINT ["tini", "-s", "--", "sh", "/usr/src/fencepost/.devcontainer/entrypoint.sh"]
CMD ["bash"]
