#!/bin/bash
# Writes what comes with the executable into a folder such as /usr/share: its manual page, completions for shells, the
# dashboard and the alert rules.
# Usage: Scripts/share.sh EXECUTABLE FOLDER
set -euo pipefail

if [ $# -ne 2 ]; then
  echo "usage: Scripts/share.sh EXECUTABLE FOLDER" >&2
  exit 64
fi

# Written to a temporary file first, so that an existing file stays if the executable fails.
put() {
  local file=$1
  shift
  mkdir -p "$(dirname "$file")"
  "$@" >"$file.new"
  chmod 644 "$file.new"
  mv "$file.new" "$file"
}

put "$2/man/man1/raftnode.1" "$1" manual
put "$2/bash-completion/completions/raftnode" "$1" completions bash
put "$2/zsh/site-functions/_raftnode" "$1" completions zsh
put "$2/fish/vendor_completions.d/raftnode.fish" "$1" completions fish
for name in alerts.yml grafana.json; do put "$2/raftnode/$name" cat "$(dirname "$0")/../Docs/operating/$name"; done
