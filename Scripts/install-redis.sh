#!/bin/sh
# Installs a server that nodes are compared with in .build/NAME, unless it is there. Debian has another version.
# NAME is redis-7.4, the default, or redis-server or valkey-server for the newest.
set -eu
name=${1:-redis-7.4}
folder=$(cd "$(dirname "$0")/.." && pwd)/.build/$name
if [ -x "$folder/bin/redis-server" ]; then exit; fi
if ! command -v micromamba >/dev/null; then
  echo "$name comes from conda-forge: install micromamba, and put it on the PATH" >&2 && exit 1
fi
if [ "$name" = redis-7.4 ]; then name=redis-server=7.4.7; fi
micromamba create --quiet --yes --prefix "$folder" --channel conda-forge "$name"
