#!/bin/bash
# Runs ruff on the Python files that 0.3.0 didn't have, and mypy on those of them that aren't tests, plus two typed tests.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=.build/lint/bin
Scripts/install-python.sh lint

older=$(git ls-tree -r --name-only cb5f903 | sed 'p; s,^Scripts/,Tests/Tools/,')
mapfile -t new < <(git ls-files -co --exclude-standard '*.py' | grep -vxF "$older")
mapfile -t sources < <(printf '%s\n' "${new[@]}" | grep -vE '^Tests/EndToEndTests/|/test_[^/]*$')
sources+=(Tests/Scenarios/test_{moving,page}.py)
$tools/ruff check --quiet --cache-dir .build/lint/ruff --line-length 120 --select E,F,W,I,B,UP "${new[@]}"
MYPYPATH=Scripts:Tests/Tools:Tests/Scenarios $tools/mypy --strict --cache-dir .build/lint/mypy --explicit-package-bases --follow-imports silent \
  --ignore-missing-imports --no-error-summary "${sources[@]}"
