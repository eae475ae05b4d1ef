# Compiles the Debian package, and installs it in a small image. The host needs only Podman or Docker:
#
#   podman build --file Containerfile --tag raftnode .
#   podman run --publish 5000:5000 --volume raftnode:/var/lib/raftnode raftnode \
#     --ip 203.0.113.7:5000 --listen 0.0.0.0:5000
#
# Clients of the published port need a login or --trust; see Docs/operating/install.md.
# Both images must have the same release of Debian, because the package needs the libraries that it was built with.
ARG BUILDER=docker.io/library/swift:6.3.1-bookworm
ARG BASE=docker.io/library/debian:12-slim

FROM ${BUILDER} AS build

RUN apt-get update \
  && apt-get install --yes --no-install-recommends dpkg-dev libjemalloc-dev librocksdb-dev libssl-dev zlib1g-dev
WORKDIR /source
COPY . .
ENV RAFTNODE_PINNED=1
RUN Scripts/build.sh --configuration release --product raftnode && Scripts/bundle.sh .build/release /bundle
# Git's history isn't copied, so the package can't take its date from the last commit.
ARG SOURCE_DATE_EPOCH
RUN SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(date +%s)}" Scripts/package.sh /bundle /packages

# `make dist` builds this stage too, from its own package and base.
FROM ${BASE}

# Not a mount, which Docker supports only with BuildKit.
COPY --from=build /packages /packages
RUN apt-get update \
  && apt-get install --yes --no-install-recommends ca-certificates /packages/raftnode_*.deb \
  && rm -rf /packages /var/lib/apt/lists/* \
  && install -d -o 65532 -g 65532 -m 700 /var/lib/raftnode

ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# No user of the machine has this number.
USER 65532:65532
WORKDIR /var/lib/raftnode
VOLUME /var/lib/raftnode
EXPOSE 5000

# Without a shell in between, SIGTERM reaches the node, which then shuts down cleanly.
ENTRYPOINT ["/usr/bin/raftnode"]
