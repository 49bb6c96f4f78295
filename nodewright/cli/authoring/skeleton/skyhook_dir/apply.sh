#!/bin/sh
# Runs once per version on a node, and again if it fails, so it must be safe to repeat.
set -eu
date -u +%Y-%m-%dT%H:%M:%SZ > /etc/PACKAGE/applied
