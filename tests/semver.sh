#!/usr/bin/env bash
# Checks with cargo-semver-checks that programs written against the last release's Rust interfaces still compile.
# `tests/run.sh semver` calls it.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. deploy/toolchain.sh
. tests/tools.sh

sluice_install_packages
sluice_rocksdb
sluice_cargo_install cargo-semver-checks 0.51.0
current_version=$(sed -n '0,/^version = /s/^version = "\(.*\)"$/\1/p' Cargo.toml)
# A frozen release is in the list too, and must be compared with its predecessor.
read -r version commit < <(awk -v current="$current_version" '$1 != current' tests/data/releases.txt | tail -n 1)

# Writes the interfaces of the workspace in the current directory to the directory $1, one JSON file per library.
# cargo-semver-checks can do this too, but it builds each crate's dependencies separately.
describe() {
    local target="$CARGO_TARGET_DIR/semver"
    rm -rf "$target/doc" "$1"
    RUSTC_BOOTSTRAP=1 SLUICE_SKIP_WEB_BUILD=1 \
        RUSTDOCFLAGS="-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow" \
        cargo doc --locked --workspace --lib --no-deps --target-dir "$target"
    mv "$target/doc" "$1"
}

baseline=$(sluice_tool_directory interfaces "$commit" "$(rustc --version)")
if [ ! -d "$baseline" ]; then
    checkout="$SLUICE_CACHE/release-$version-source"
    mkdir -p "$checkout"
    git archive "$commit" | tar -x --touch -C "$checkout"
    (cd "$checkout" && describe "$baseline")
    rm -rf "$checkout"
fi
current="$CARGO_TARGET_DIR/semver/current"
describe "$current"

status=0
for file in "$baseline"/*.json; do
    library=$(basename "$file" .json)
    # Generated messages and services may grow. The released_interfaces tests compare their protobuf definitions.
    [[ "$library" != sluice_proto && "$library" != sluice_rpc ]] || continue
    # Before 1.0, Cargo's rules let a new minor version break callers, so the release type is explicit.
    if output=$(cargo semver-checks --release-type minor --baseline-rustdoc "$file" --current-rustdoc "$current/$library.json" 2>&1); then
        echo "$library is compatible with $version"
    else
        printf '%s is not compatible with %s:\n%s\n' "$library" "$version" "$output" >&2
        status=1
    fi
done
exit "$status"
