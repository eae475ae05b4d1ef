#!/bin/bash
# Builds the last stage of the Containerfile from a Debian package, as an OCI archive with the tag raftnode:VERSION.
# It needs root, but no container engine and no registry. The base is a minimal system of this machine's Debian release.
set -euo pipefail

if [ $# -ne 2 ]; then echo "usage: Scripts/image.sh PACKAGE ARCHIVE" >&2 && exit 64; fi
package=$(realpath -e "$1")
archive=$(realpath -m "$2")
cd "$(dirname "$0")/.."
version=$(dpkg-deb --field "$package" Version)
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
umask 022

# The folder for temporary files may be in memory, and too small.
work=$(mktemp -d /var/tmp/raftnode-image-XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT
layout=$work/layout

# With its own storage, the build leaves this machine's images alone. The driver also works inside a container.
buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

bootstrap() {
  local release container
  release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  apt-config dump --no-empty | sed -nE '/^Acquire::(http|Check)/p' >"$work/apt.conf"
  # The hook removes what came from this machine. Otherwise, the image would publish its name, resolvers and proxies.
  # shellcheck disable=SC2016
  mmdebstrap --quiet --variant=minbase --include=adduser,ca-certificates --aptopt="$work/apt.conf" \
    --dpkgopt=path-exclude=/usr/share/{doc,info,locale,man}/'*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
    --customize-hook='cd "$1/etc" && rm -f hostname resolv.conf apt/apt.conf.d/99mmdebstrap' \
    "$release" "$work/base.tar" </dev/null
  container=$(buildah from scratch)
  buildah add --quiet "$container" "$work/base.tar" /
  buildah commit --quiet --rm "$container" base >/dev/null
}

build() {
  install -D -m 644 "$package" "$work/stage/packages/raftnode_$version.deb"
  # The base has all dependencies. Without sources, apt needs neither the network nor this machine's proxies.
  touch "$work/sources.list"
  buildah build --quiet --isolation chroot --pull-never --http-proxy=false --squash --timestamp "$SOURCE_DATE_EPOCH" \
    --volume "$work/sources.list:/etc/apt/sources.list" --build-arg BASE=base --build-context build="$work/stage" \
    --build-arg SOURCE_DATE_EPOCH --label "org.opencontainers.image.version=$version" \
    --file Containerfile --tag raftnode "$work/stage" >/dev/null
}

save() {
  local name digest
  # containerd takes a name literally, but Kubernetes asks it for the expanded form that Docker's format has.
  buildah push --quiet raftnode "docker-archive:$work/docker.tar:raftnode:$version"
  name=$(tar -xOf "$work/docker.tar" manifest.json | jq -r '.[0].RepoTags[0]')
  buildah push --quiet raftnode "oci:$layout:$version"
  jq -c --arg name "$name" '.manifests[0].annotations["io.containerd.image.name"] = $name' "$layout/index.json" >"$work/index"
  mv "$work/index" "$layout/index.json"
  # Docker's classic image store reads only this file.
  digest=$(jq -r '.manifests[0].digest' "$layout/index.json")
  jq -c --arg name "$name" 'def file: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: (.config | file), RepoTags: [$name], Layers: [.layers[] | file]}]' \
    "$layout/blobs/${digest/://}" >"$layout/manifest.json"
  tar --create --file "$archive" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --directory "$layout" \
    oci-layout index.json manifest.json blobs
}

bootstrap
build
save
