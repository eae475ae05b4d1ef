#!/bin/bash
# Writes what the tarball, the package and the image share into a prefix: an executable that needs no Swift toolchain,
# its manual page and other files, and the licenses. It compiles no Swift, but links the objects of a build again.
set -euo pipefail

if [ $# -ne 2 ]; then echo "usage: Scripts/bundle.sh BUILD PREFIX, with a BUILD such as .build/release" >&2 && exit 64; fi
build=$(realpath -m "$1")
prefix=$(realpath -m "$2")
cd "$(dirname "$0")/.."
objects=$build/raftnode.product/Objects.LinkFileList
if [ ! -e "$objects" ]; then echo "bundle.sh: $1 has no build of raftnode: run 'make release'" >&2 && exit 66; fi

# RocksDB and its dependencies are linked statically, because target systems have other versions or none. Even bzip2
# has another file name on Fedora. OpenSSL and zlib are linked dynamically, so that the system can patch them.
libraries=(rocksdb gflags snappy zstd lz4 bz2)
swift_packages=(swift-argument-parser swift-collections swift-log)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

link() {
  # The linker searches this folder first, so it uses these libraries instead of shared ones with the same name.
  local name
  for name in "${libraries[@]}"; do ln -s "$(clang -print-file-name="lib$name.a")" "$work"; done
  # With jemalloc, a node takes a tenth less CPU time. It is unpacked, because Swift hides the symbols of archives from shared
  # libraries. The C library would then keep its own allocator, and jemalloc would crash on freeing its blocks.
  (cd "$work" && ar x "$(clang -print-file-name=libjemalloc_pic.a)")
  clang -c -fPIC Packaging/jemalloc.c -o "$work/options.o"
  swiftc -static-stdlib -emit-executable -o "$1" "@$objects" "$work"/*.o \
    -Xlinker --defsym=main=raftnode_main -Xlinker --gc-sections -Xlinker -s -Xlinker -z -Xlinker now \
    -Xlinker --wrap=je_extent_dalloc_mmap -l_FoundationCollections -l_FoundationCShims \
    -L "$work" -Xlinker --start-group "$work"/*.a -Xlinker --end-group -lz -lstdc++
}

section() {
  printf '\n=== %s\n' "$1"
  cat "${@:2}"
}

licenses() {
  local name toolchain
  cat Packaging/copyright LICENSE
  toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
  section Swift "$toolchain/share/swift/LICENSE.txt"
  for name in "${swift_packages[@]}"; do
    section "$name" "$build/../../checkouts/$name/LICENSE.txt"
    find "$build/../../checkouts/$name" -maxdepth 1 -name 'NOTICE*' -exec cat {} +
  done
  for name in "${libraries[@]}" jemalloc; do
    section "$name" "/usr/share/doc/$(dpkg --search "/usr/lib/*/lib$name.a" | head -n 1 | cut -d: -f1)/copyright"
  done
}

mkdir -p "$prefix"/{bin,share/doc/raftnode}
link "$prefix/bin/raftnode"
Scripts/share.sh "$prefix/bin/raftnode" "$prefix/share"
licenses >"$prefix/share/doc/raftnode/copyright"
gzip -9nc CHANGELOG.md >"$prefix/share/doc/raftnode/NEWS.gz"
