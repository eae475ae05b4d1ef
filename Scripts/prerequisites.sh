#!/bin/bash
# Checks the prerequisites of a build, and installs missing ones with apt-get or Homebrew where possible. Arguments,
# COMMAND or COMMAND=PACKAGE, name further required commands, and their packages in Debian. The cases below name the
# libraries that may be given too. This must run in the bash of macOS, 3.2.
set -euo pipefail

system=$(uname)
missing=()
for need in git pkg-config "$@"; do
  case $need in
    # Apple's Python is 3.9.
    python3) python3 -c "import sys; sys.exit('$system' == 'Darwin' and sys.version_info < (3, 11))" 2>/dev/null ;;
    python3-venv) python3 -c 'import ensurepip' 2>/dev/null ;;
    php-predis) php -r 'require "Predis/Autoloader.php";' >/dev/null 2>&1 ;;
    php-redis) php --ri redis >/dev/null 2>&1 ;;
    libsqlite3-dev) [ "$system" = Darwin ] || [ -e /usr/include/sqlite3.h ] ;;
    libjemalloc-dev) [ -e /usr/include/jemalloc/jemalloc.h ] ;;
    libraft-dev) [ -e /usr/include/raft.h ] ;;
    libuv1-dev) [ -e /usr/include/uv.h ] ;;
    golang-github-hashicorp-*-dev) dpkg-query -W -f '${db:Status-Status}' "$need" 2>/dev/null | grep -qx installed ;;
    *) command -v "${need%%=*}" >/dev/null ;;
  esac || missing+=("${need##*=}")
done

install_with_apt() {
  # Swift links with the system's C and C++ libraries.
  compgen -G '/usr/include/stdio.h' >/dev/null || missing+=(libc6-dev)
  compgen -G '/usr/include/c++/*/cstdlib' >/dev/null || missing+=(g++)
  compgen -G '/usr/include/rocksdb/c.h' >/dev/null || missing+=(librocksdb-dev)
  compgen -G '/usr/include/openssl/ssl.h' >/dev/null || missing+=(libssl-dev)
  compgen -G '/usr/include/zlib.h' >/dev/null || missing+=(zlib1g-dev)
  if [ ${#missing[@]} -eq 0 ]; then return; fi

  echo "installing: ${missing[*]}"
  local as_root=()
  if [ "$(id -u)" -ne 0 ]; then as_root=(sudo); fi
  if ! command -v apt-get >/dev/null || { [ ${#as_root[@]} -gt 0 ] && ! command -v sudo >/dev/null; }; then
    echo "please install by hand: ${missing[*]}" >&2
    exit 1
  fi
  "${as_root[@]}" apt-get update -q
  DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -q -y --no-install-recommends "${missing[@]}"
}

install_with_brew() {
  local package formulas=()
  # SwiftPM finds these through pkg-config. Apple's SDK has the other libraries.
  pkg-config --exists rocksdb 2>/dev/null || formulas+=(rocksdb)
  pkg-config --exists openssl 2>/dev/null || formulas+=(openssl@3)
  for package in ${missing[*]:-}; do
    case $package in
      pkg-config) formulas+=(pkgconf) ;;
      python3 | python3-venv) formulas+=(python) ;;
      python3-markdown) formulas+=(python-markdown) ;;
      redis-tools | redis-server) formulas+=(redis) ;;
      git) formulas+=(git) ;;
      *)
        echo "this needs Debian's package $package; run it on Linux" >&2
        exit 1
        ;;
    esac
  done
  if [ ${#formulas[@]} -eq 0 ]; then return; fi

  if ! command -v brew >/dev/null; then
    echo "please install Homebrew (https://brew.sh), or by hand: ${formulas[*]}" >&2
    exit 1
  fi
  echo "installing: ${formulas[*]}"
  brew install "${formulas[@]}"
}

if [ "$system" = Darwin ]; then install_with_brew; else install_with_apt; fi

if ! command -v swift >/dev/null; then
  echo "there is no 'swift' on the PATH: install Swift 6.3 or later, see https://www.swift.org/install" >&2
  exit 1
fi
