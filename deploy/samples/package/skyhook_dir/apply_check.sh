#!/bin/sh
# The stage is complete when this succeeds. Verify the state of the host instead of trusting the previous step.
set -eu
test -s /etc/tuning/defaults.conf
test -s /etc/tuning/applied
