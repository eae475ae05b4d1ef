#!/bin/sh
# Installs the packages of Scripts/requirements/NAME.txt in .build/NAME, unless they are there. Argument: NAME.
set -eu
cd "$(dirname "$0")/.."
list=Scripts/requirements/$1.txt folder=.build/$1
if cmp -s "$list" "$folder/installed.txt"; then exit; fi
python3 -m venv "$folder"
"$folder/bin/pip" install --quiet --disable-pip-version-check --no-compile --requirement "$list"
cp "$list" "$folder/installed.txt"
