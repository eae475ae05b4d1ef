#!/bin/bash
# Builds a Debian package from a prefix of Scripts/bundle.sh, and writes it into a folder.
set -euo pipefail

if [ $# -ne 2 ]; then echo "usage: Scripts/package.sh PREFIX FOLDER" >&2 && exit 64; fi
prefix=$(realpath -e "$1")
folder=$(realpath -m "$2")
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

# The executable's runtime dependencies, with the minimum versions of their packages.
dependencies() {
  mkdir "$work/debian"
  printf 'Source: raftnode\n\nPackage: raftnode\nArchitecture: any\n' >"$work/debian/control"
  (cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/raftnode") | sed 's/^shlibs:Depends=//'
}

mkdir -p "$root"/{DEBIAN,etc/default,usr/lib/systemd/system}
cp -R "$prefix"/{bin,share} "$root/usr"
version=$("$root/usr/bin/raftnode" --version | cut -d' ' -f2)
architecture=$(dpkg --print-architecture)
maintainer=${MAINTAINER:-The raftnode authors <raftnode@packages.invalid>}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}

gzip -9n "$root/usr/share/man/man1/raftnode.1"
# It isn't a program.
sed -i '1{/^#!/d}' "$root/usr/share/bash-completion/completions/raftnode"
mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
install -m 644 Packaging/raftnode.service "$root/usr/lib/systemd/system/raftnode.service"
cp Packaging/default "$root/etc/default/raftnode"
printf 'raftnode (%s) stable; urgency=medium\n\n  * See NEWS.gz.\n\n -- %s  %s\n' \
  "$version" "$maintainer" "$(date -R -u -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$root/usr/share/doc/raftnode/changelog.gz"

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
# Operators put credentials there, and only systemd reads it.
chmod 600 "$root/etc/default/raftnode"
mkdir -p "$folder"
package=$folder/raftnode_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz --build "$root" "$package"
echo "$package: $(stat -c %s "$package") bytes; installed $size KiB"
