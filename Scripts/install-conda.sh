#!/bin/sh
# Installs pinned programs that Debian lacks from conda-forge, in .build/NAME/bin, unless they are there.
set -eu
case ${1:-} in
  actionlint) packages="actionlint=1.7.12" ;;
  helm) packages="kubernetes-helm=4.2.0" ;;
  kubernetes) packages="kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16" ;;
  *) echo "usage: Scripts/install-conda.sh NAME, with a name that the script lists" >&2 && exit 64 ;;
esac

folder=$(cd "$(dirname "$0")/.." && pwd)/.build/$1
if [ "$(cat "$folder/installed" 2>/dev/null)" = "$packages" ]; then exit; fi
if ! command -v micromamba >/dev/null; then
  echo "$1 comes from conda-forge: install micromamba, and put it on the PATH" >&2 && exit 1
fi
rm -rf "$folder"
# shellcheck disable=SC2086
micromamba create --quiet --yes --prefix "$folder" --channel conda-forge $packages
echo "$packages" >"$folder/installed"
