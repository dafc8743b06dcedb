#!/bin/sh
# Starts and restarts nothing: a new node has no settings yet, and a running cluster is upgraded one node at a time.
set -e

if [ "$1" = configure ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload >/dev/null || true
    if [ -n "${2:-}" ]; then
        echo "Running Sluice nodes use the previous version until you restart them, one at a time and control nodes first."
    fi
fi
