#!/bin/sh
# Runs instead of apply when the version increases. $1 is the previous version (empty if unknown), $2 the new one.
set -eu
echo "PACKAGE: from ${1:-an unknown version} to $2"
exec "$STEP_ROOT/apply.sh"
