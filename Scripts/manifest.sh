#!/bin/bash
# Prints the plain manifest. After a change of the chart, run: Scripts/manifest.sh >Packaging/kubernetes.yaml
set -euo pipefail
cd "$(dirname "$0")/.."
Scripts/install-conda.sh helm >&2

cat <<'END'
# Three nodes, each with its own volume. Scripts/manifest.sh generates this file from the chart.
# Push the image to your registry, name it in a copy of this file, and follow Docs/operating/kubernetes.md.
# Clients need TLS and a login. The password of the user admin is in the Secret raftnode-user-admin.
END
# Without a namespace, kubectl uses the current one.
.build/helm/bin/helm template raftnode Packaging/chart --set generateSecrets=false |
  grep -vE '^(# Source:|  namespace:|$)'
