#!/bin/bash
# Checks the prerequisites of a build, and installs missing ones with apt-get where possible. Arguments, COMMAND or
# COMMAND=PACKAGE, name further required commands. The cases below name the libraries that may be given too.
set -euo pipefail

missing=()
for need in git pkg-config "$@"; do
  case $need in
    python3-venv) python3 -c 'import ensurepip' 2>/dev/null ;;
    php-predis) php -r 'require "Predis/Autoloader.php";' >/dev/null 2>&1 ;;
    php-redis) php --ri redis >/dev/null 2>&1 ;;
    libsqlite3-dev) [ -e /usr/include/sqlite3.h ] ;;
    *) command -v "${need%%=*}" >/dev/null ;;
  esac || missing+=("${need##*=}")
done
# Swift links with the system's C and C++ libraries.
compgen -G '/usr/include/stdio.h' >/dev/null || missing+=(libc6-dev)
compgen -G '/usr/include/c++/*/cstdlib' >/dev/null || missing+=(g++)
compgen -G '/usr/include/rocksdb/c.h' >/dev/null || missing+=(librocksdb-dev)
compgen -G '/usr/include/openssl/ssl.h' >/dev/null || missing+=(libssl-dev)
compgen -G '/usr/include/zlib.h' >/dev/null || missing+=(zlib1g-dev)

if [ ${#missing[@]} -gt 0 ]; then
  echo "installing: ${missing[*]}"
  as_root=()
  if [ "$(id -u)" -ne 0 ]; then as_root=(sudo); fi
  if ! command -v apt-get >/dev/null || { [ ${#as_root[@]} -gt 0 ] && ! command -v sudo >/dev/null; }; then
    echo "please install by hand: ${missing[*]}" >&2
    exit 1
  fi
  "${as_root[@]}" apt-get update -q
  DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -q -y --no-install-recommends "${missing[@]}"
fi

if ! command -v swift >/dev/null; then
  echo "there is no 'swift' on the PATH: install Swift 6.3 or later, see https://www.swift.org/install" >&2
  exit 1
fi
