#!/bin/sh
# Tests the package without a cluster: runs every stage and its check, with a temporary directory as the host.
# Needs `nodewright` on the PATH.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
host=$(mktemp -d)
trap 'rm -rf "$host"' EXIT
nodewright package lint "$here"
for stage in apply config upgrade uninstall; do
    nodewright package run "$here" --root "$host" --stage "$stage" --config "tuning.conf=$here/tuning.conf"
done
test ! -e "$host/etc/tuning"
echo "tuning: every stage works"
