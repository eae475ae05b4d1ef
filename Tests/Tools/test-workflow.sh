#!/bin/bash
# Runs the steps of the release workflow's job `dist` in a minimal Debian with the packages of Swift's image. Needs root.
# It compiles nothing, but mounts this machine's toolchain and release build. It shares this machine's network.
set -euo pipefail
cd "$(dirname "$0")/../.."
. Tests/Tools/minimal-debian.sh

# What the image swift:6.3.1-bookworm installs. It has the C++ headers, but neither g++, make nor Python.
image=binutils,ca-certificates,gcc,git,libc6-dev,libcurl4-openssl-dev,libedit-dev,libicu-dev,libncurses-dev,libpython3-dev
image+=,libsqlite3-dev,libstdc++-12-dev,libxml2-dev,pkg-config,tzdata,uuid-dev

# Writes a script that enters the system as a privileged container would, and runs the workflow's commands.
write_steps() {
  local path
  echo 'set -e'
  printf 'mount --bind %q %q\n' "$system" "$system"
  for path in /dev /proc /sys; do printf 'mount --rbind %q %q\n' "$path" "$system$path"; done
  # The list of objects has absolute paths, and the linker writes a file beside them.
  path=$(realpath .build/release)
  printf 'mount --mkdir --bind %q %q\n' "$path" "$system$path"
  for path in "$toolchain" "$PWD/.build/checkouts"; do
    printf 'mount --mkdir --bind --read-only %q %q\n' "$path" "$system$path"
  done
  # In a mere chroot, buildah couldn't create namespaces.
  printf 'cd %q && pivot_root . mnt && hash -r && umount --lazy /mnt && cd %q\n' "$system" "$PWD"
  printf 'export PATH=%q LD_LIBRARY_PATH=%q\n' "$toolchain/bin:/usr/local/bin:/usr/sbin:/usr/bin" "$toolchain/lib/swift/linux"
  echo 'set -x'
  sed -n 's/^[ -]*run: \([^|]\)/\1/p' .github/actions/prepare/action.yml .github/workflows/release.yml
}

install_debian $image
copy_sources "$PWD"
install -D "$(command -v micromamba)" "$system/usr/local/bin/micromamba"
mkdir "$system$PWD/.build"
cp --no-dereference .build/release "$system$PWD/.build"
# actionlint finds the workflows through the repository.
git init --quiet "$system$PWD"
write_steps >"$system/srv/steps.sh"
version=$(.build/release/raftnode --version | cut -d' ' -f2)
BUILT=1 GITHUB_REF_NAME=$version SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) \
  unshare --mount --pid --fork --mount-proc bash "$system/srv/steps.sh" </dev/null
echo "the release workflow's steps pass"
