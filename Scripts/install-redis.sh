#!/bin/sh
# Installs the Redis that nodes are compared with in .build/redis-7.4, unless it is there. Debian has another version.
set -eu
folder=$(cd "$(dirname "$0")/.." && pwd)/.build/redis-7.4
if [ -x "$folder/bin/redis-server" ]; then exit; fi
if ! command -v micromamba >/dev/null; then
  echo "Redis 7.4 comes from conda-forge: install micromamba, and put it on the PATH" >&2 && exit 1
fi
micromamba create --quiet --yes --prefix "$folder" --channel conda-forge redis-server=7.4.7
