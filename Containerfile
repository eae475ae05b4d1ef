# A container with the Debian package. After `make package`:
#
#   podman build --file Containerfile --tag raftnode .build/debian
#   podman run --publish 5000:5000 --volume raftnode:/var/lib/raftnode raftnode \
#     --ip 203.0.113.7:5000 --listen 0.0.0.0:5000 --store database
ARG BASE=docker.io/library/debian:12-slim
FROM ${BASE}

RUN --mount=type=bind,target=/packages \
  apt-get update \
  && apt-get install --yes --no-install-recommends ca-certificates /packages/raftnode_*.deb \
  && rm -rf /var/lib/apt/lists/* \
  && install -d -o 65532 -g 65532 -m 700 /var/lib/raftnode

# No user of the machine has this number.
USER 65532:65532
WORKDIR /var/lib/raftnode
VOLUME /var/lib/raftnode
EXPOSE 5000

# Without a shell in between, SIGTERM reaches the node, which then stops in order.
ENTRYPOINT ["/usr/bin/raftnode"]
