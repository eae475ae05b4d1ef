#!/bin/bash
# Writes the files of a release for this machine's architecture to .build/dist, from a prefix of Scripts/bundle.sh.
set -euo pipefail

if [ $# -ne 1 ]; then echo "usage: Scripts/dist.sh PREFIX" >&2 && exit 64; fi
if [ "$(id -u)" -ne 0 ]; then echo "dist.sh: building the image needs root; 'make package' doesn't" >&2 && exit 77; fi
prefix=$(realpath -e "$1")
cd "$(dirname "$0")/.."
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
version=$("$prefix/bin/raftnode" --version | cut -d' ' -f2)
name=raftnode-$version-linux-$(dpkg --print-architecture)
folder=.build/dist

rm -rf $folder
mkdir -p $folder
Scripts/install-conda.sh helm
.build/helm/bin/helm package Packaging/chart --version "$version" --app-version "$version" --destination $folder
tar --create --gzip --file "$folder/$name.tar.gz" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 \
  --mode=u=rwX,go=rX --transform="s|^|$name/|" --directory "$prefix" bin share
Scripts/package.sh "$prefix" $folder
Scripts/image.sh $folder/*.deb "$folder/$name.oci.tar"
cd $folder
sha256sum raftnode* | tee SHA256SUMS
