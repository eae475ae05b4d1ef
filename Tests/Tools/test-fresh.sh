#!/bin/bash
# Follows the README's "Try it" in a minimal Debian that has only the Swift toolchain, git and make. Needs root.
# Then it removes RocksDB, and runs the README's ledger without it.
#
# The container gets this machine's toolchain, release of Debian, mirrors, proxies and authorities, and git's replacements
# of addresses. It shares this machine's network.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The README's lines would write to whatever listens there.
for port in 5001 5002 5003; do
  if (exec 3<>/dev/tcp/127.0.0.1/$port) 2>/dev/null; then echo "port $port is taken: try 'make demo-stop'" >&2 && exit 1; fi
done

mkdir -p .build
log=$PWD/.build/fresh.log
. Tests/Tools/minimal-debian.sh
options=(--bind-ro="$toolchain" --setenv=PATH="$toolchain/bin:/usr/sbin:/usr/bin:/sbin:/bin")

# The packages with the libraries that the toolchain can't start without.
libraries() {
  ldd "$toolchain"/bin/{swift-driver,swift-frontend,swift-package,clang} | sed -n 's|.* => \(/.*\) (.*|\1|p' |
    grep -v "^$toolchain/" | sed 's|^\(/usr\)\?|*|' | sort -u | xargs dpkg --search | cut -d: -f1 | sort -u | paste -sd,
}

share_settings() {
  local name value
  for name in http_proxy https_proxy no_proxy; do
    if [ -n "${!name:-}" ]; then options+=(--setenv="$name=${!name}"); fi
  done
  while read -r name value; do
    git config --file "$system/etc/gitconfig" --add "$name" "$value"
    name=${name#url.} name=${name#file://} name=${name%.insteadof}
    if [ -d "$name" ]; then options+=(--bind-ro="$name"); fi
  done < <(git config --get-regexp '^url\..*\.insteadof$')
}

# Writes a script that runs each line of the README's section, and stops at the first that fails.
write_steps() {
  local line
  echo 'set -eo pipefail'
  sed -n '/^## Try it$/,/^## /p' README.md | sed -n '/^```sh$/,/^```$/{/^```/!p}' | while IFS= read -r line; do
    printf 'echo "$" %q\nTIMEFORMAT="took %%0R s, processor %%0U + %%0S s"\ntime %s\n' "$line" "$line"
  done
  # The ledger comes last, so that the README's lines find none of its prerequisites.
  cat <<'STEPS'
apt-get purge --quiet --yes 'librocksdb*'
if compgen -G '/usr/include/rocksdb' || compgen -G '/usr/lib/*/librocksdb*'; then exit 1; fi
git init --quiet
Scripts/python.sh Tests/Scenarios/test-readme.py native debug
STEPS
}

expect() {
  if [ "$(grep -cE "$2" "$log")" -ne "$1" ]; then echo "FAILED: $log doesn't have $1 lines like $2" >&2 && exit 1; fi
}

install_debian "git,ca-certificates,make,$(libraries)"
share_settings
copy_sources /srv/raftnode
write_steps >"$system/srv/steps.sh"
# Without --register and --keep-unit, it would also need systemd on this machine. The demo's nodes end with the container.
systemd-nspawn --quiet --register=no --keep-unit --as-pid2 --console=pipe --resolv-conf=copy-host --directory="$system" \
  --chdir=/srv/raftnode "${options[@]}" bash /srv/steps.sh </dev/null 2>&1 | tee "$log"

# redis-cli and nc succeed whatever the reply is.
expect 1 '^OK$'
expect 2 '^blue$'
expect 1 '"value":"blue"'
# The line would go on with the number of skipped tests.
expect 1 '^[1-9][0-9]* passed, 0 failed$'
expect 1 '^ok  counts to '
echo "the README works on a fresh machine, and no test is skipped"
