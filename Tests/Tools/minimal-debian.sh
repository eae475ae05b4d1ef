# Sourced by tests that need a minimal system of this machine's Debian release, with its mirrors, proxies and authorities.
# It sets `system` to a directory that is removed at the end, and `toolchain` to the prefix of Swift.
# shellcheck shell=bash

# The folder for temporary files may be in memory, and too small.
system=$(mktemp -d /var/tmp/raftnode-fresh-XXXXXX)
trap 'rm -rf --one-file-system "$system"' EXIT
chmod 755 "$system"
toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
if [ "$toolchain" = /usr ]; then echo "the toolchain needs a folder of its own, to be shared with the container" >&2 && exit 1; fi

# Installs the system, with a comma-separated list of further packages.
install_debian() {
  local release setting settings=()
  release=$(. /etc/os-release && echo "$VERSION_CODENAME")
  while read -r setting; do settings+=(--aptopt="$setting"); done < <(apt-config dump --no-empty | grep -E '^Acquire::(http|Check)')
  # shellcheck disable=SC2016
  apt-get indextargets --no-release-info --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Identifier: Packages' |
    grep -E " $release(-updates|-security)? main$" | sort -u |
    mmdebstrap --quiet --variant=minbase --include="$1" "${settings[@]}" "$release" "$system" -
  cp /etc/ssl/certs/ca-certificates.crt "$system/etc/ssl/certs"
  # An installer or a container's engine writes this file, and no package does.
  printf '127.0.0.1 localhost\n::1 localhost\n' >"$system/etc/hosts"
}

# Copies the working tree to a path of the system.
copy_sources() {
  mkdir -p "$system$1"
  git ls-files -z --cached --others --exclude-standard | tar --create --null --ignore-failed-read --files-from - |
    tar --extract --directory "$system$1"
}
