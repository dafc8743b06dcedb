#!/usr/bin/env bash
# Regenerates the lock files that `sluice addon install` embeds, from each add-on's requirements.in or package.json.
#   control-plane/cli/addons/update.sh [NAME...]    default: all add-ons
# Needs uv and npm. The lock files name no registry, so that every machine uses the one it is configured for.
set -euo pipefail
cd "$(dirname "$0")"
[ $# -gt 0 ] || set -- */

for name in "$@"; do
    if [ -f "$name/requirements.in" ]; then
        # One installation serves every Python version of a node, so all get the same packages.
        uv pip compile --quiet --upgrade --universal --fork-strategy fewest --python-version 3.10 --generate-hashes --only-binary :all: \
            --no-header --no-annotate --output-file "$name/requirements.txt" "$name/requirements.in"
    else
        rm -f "$name/package-lock.json"
        (cd "$name" && npm install --package-lock-only --ignore-scripts --omit-lockfile-registry-resolved --no-audit --no-fund)
    fi
done
