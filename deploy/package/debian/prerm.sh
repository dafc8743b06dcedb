#!/bin/sh
# Stops the nodes on removal, but not on an upgrade. The data node stops first, so that it can deliver its last logs.
set -e

if [ "$1" = remove ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    deb-systemd-invoke stop sluice-data.service >/dev/null || true
    deb-systemd-invoke stop sluice-control.service >/dev/null || true
fi
