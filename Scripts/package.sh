#!/bin/bash
# Builds a Debian package that needs no Swift toolchain. Swift's libraries and RocksDB are linked statically, because
# target systems have other versions or none. OpenSSL is linked dynamically, so that the system can patch it.
set -euo pipefail
cd "$(dirname "$0")/.."

folder=${1:-.build/debian}
build=.build/package
# RocksDB and its dependencies. zlib and bzip2 are part of every system, and get their security updates there.
libraries=(rocksdb gflags snappy zstd lz4)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

link() {
  swift build --scratch-path "$build" --configuration release -debug-info-format none --product raftnode \
    --static-swift-stdlib
  # The linker searches this folder first, so it uses these libraries instead of shared ones with the same name.
  mkdir "$work/static"
  local system name
  system=/usr/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)
  for name in "${libraries[@]}"; do ln -s "$system/lib$name.a" "$work/static"; done
  swiftc -static-stdlib -emit-executable -o "$1" "@$build/release/raftnode.product/Objects.LinkFileList" \
    -Xlinker --defsym=main=raftnode_main -Xlinker --gc-sections -Xlinker -s -Xlinker -z -Xlinker now \
    -l_FoundationCollections -l_FoundationCShims \
    -L "$work/static" -Xlinker --start-group "$work"/static/*.a -Xlinker --end-group -lbz2 -lz -lstdc++
}

# The licenses of the libraries in the executable.
licenses() {
  local file
  for file in "${libraries[@]/#/lib}"; do
    file=$(dpkg -S "/usr/lib/*/$file.a" | head -n 1 | cut -d: -f1)
    echo
    echo "=== $file"
    cat "/usr/share/doc/$file/copyright"
  done
}

# The executable's runtime dependencies, with the minimum versions of their packages.
dependencies() {
  mkdir "$work/debian"
  printf 'Source: raftnode\n\nPackage: raftnode\nArchitecture: any\n' >"$work/debian/control"
  (cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/raftnode") | sed 's/^shlibs:Depends=//'
}

mkdir -p "$root"/{DEBIAN,etc/default,usr/bin,usr/lib/systemd/system,usr/share/doc/raftnode}
link "$root/usr/bin/raftnode"
version=$("$root/usr/bin/raftnode" --version | cut -d' ' -f2)
architecture=$(dpkg --print-architecture)
maintainer=${MAINTAINER:-The raftnode authors <raftnode@packages.invalid>}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}

Scripts/share.sh "$root/usr/bin/raftnode" "$root/usr/share"
gzip -9n "$root/usr/share/man/man1/raftnode.1"
# It isn't a program.
sed -i '1{/^#!/d}' "$root/usr/share/bash-completion/completions/raftnode"
mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
install -m 644 Packaging/raftnode.service "$root/usr/lib/systemd/system/raftnode.service"
install -m 644 Packaging/default "$root/etc/default/raftnode"
documents=$root/usr/share/doc/raftnode
{ cat Packaging/copyright LICENSE; licenses; } >"$documents/copyright"
printf 'raftnode (%s) stable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' \
  "$version" "$maintainer" "$(date -R -u -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$documents/changelog.gz"
gzip -9nc CHANGELOG.md >"$documents/NEWS.gz"

echo /etc/default/raftnode >"$root/DEBIAN/conffiles"
install -m 755 Packaging/{postinst,prerm,postrm} "$root/DEBIAN"
# In a separate variable, so that a failure ends the script.
depends=$(dependencies)
if [[ $depends != *libc6* ]]; then
  echo "package.sh: dpkg-shlibdeps does not know what the executable needs: '$depends'" >&2
  exit 1
fi
size=$(du -sk --apparent-size --exclude=DEBIAN "$root" | cut -f1)
sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$size/" \
  -e "s/@MAINTAINER@/$maintainer/" -e "s/@DEPENDS@/$depends/" Packaging/control >"$root/DEBIAN/control"
(cd "$root" && find usr etc -type f ! -path etc/default/raftnode -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"

chmod -R u=rwX,go=rX "$root"
mkdir -p "$folder"
package=$folder/raftnode_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz --build "$root" "$package"
echo "$package: $(stat -c %s "$package") bytes; installed $size KiB"
