#!/usr/bin/env bash
# Prints the image layer with Node.js, Python, Bash and the add-ons. Python and Bash are this machine's Debian packages.
#   deploy/package/runtimes.sh SLUICE_PROGRAM >LAYER
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=/dev/null
. "$(dirname "$0")/common.sh"
# shellcheck source=/dev/null
. "$(dirname "$0")/../toolchain.sh"
sluice=$1
# Debian 12 has Node.js 18, which the AWS SDK no longer supports. Use a version with long-term support.
node_version=24
# The libraries contain this path, so it must be the same in every run.
node="$SLUICE_CACHE/image-nodejs"
conda=$(sluice_conda)
# The add-ons must match the image's interpreters, not those of a version manager.
export PATH="$node/bin:/usr/bin:/bin"

layer=$(mktemp -d)
trap 'rm -rf "$layer" "$node"' EXIT
mkdir -p "$layer"/{usr/{bin,lib/ssl,lib64,sbin},var/{lib/dpkg/status.d,tmp}}
chmod 1777 "$layer/var/tmp"
for name in bin lib lib64 sbin; do ln -s "usr/$name" "$layer/$name"; done

rm -rf "$node"
"$conda" create --quiet --yes --prefix "$node" --override-channels --channel conda-forge "nodejs=$node_version" >/dev/null
# Node.js finds its libraries relative to its executable.
install -D "$node/bin/node" "$layer/usr/lib/nodejs/bin/node"
ln -s ../lib/nodejs/bin/node "$layer/usr/bin/node"
ldd "$node/bin/node" | sed -n 's|^\t.* => \(/.*\) (0x.*|\1|p' | grep -F "$node/" | xargs -d '\n' install -D -m 0644 -t "$layer/usr/lib/nodejs/lib"
for record in "$node"/conda-meta/*.json; do
    name=$(basename "$record" .json)
    # Vulnerability scanners read the package versions from conda-meta.
    mkdir -p "$layer"/usr/{lib/nodejs/conda-meta,share/doc/nodejs}
    jq '{name, version, build, license}' "$record" >"$layer/usr/lib/nodejs/conda-meta/$name.json"
    licenses="$(jq -r .extracted_package_dir "$record")/info/licenses"
    [ ! -d "$licenses" ] || cp -r --no-preserve=mode "$licenses" "$layer/usr/share/doc/nodejs/$name"
done

# Python's own packages. Of their other dependencies, the image needs only the libraries.
mapfile -t packages < <(
    apt-cache depends --installed --recurse --important python3 | grep -E '^(lib)?python3[^:]*$'
    printf '%s\n' bash media-types netbase tzdata
)
dpkg --listfiles "${packages[@]}" | grep '^/' | grep -vE '^/usr/(include|share/(doc|info|locale|man))/' |
    while read -r file; do
        if [ -f "$file" ] || [ -L "$file" ]; then echo "${file#/}"; fi
    done | tar --create --directory / --files-from - | tar --extract --directory "$layer" --keep-directory-symlink

libraries=$(ldd /usr/bin/python3 /bin/bash "$layer"/usr/lib/python3*/lib-dynload/*.so | sed -n 's|^\t.* => \(/.*\) (0x.*|\1|p' | sort -u)
for library in $libraries; do
    [ -e "$layer$library" ] || install -D -m 0644 "$library" "$layer$library"
    packages+=("$(dpkg --search "*${library#/usr}" | sed -n '/^diversion/!{s/:.*//p}' | sort -u)")
done
for package in "${packages[@]}"; do
    dpkg --status "$package" >"$layer/var/lib/dpkg/status.d/$package"
    copyright="/usr/share/doc/$package/copyright"
    [ ! -e "$copyright" ] || install -D -m 0644 "$copyright" "$layer$copyright"
done
# Functions do not inherit SSL_CERT_FILE, so OpenSSL must find the roots in its default place.
ln -s /etc/ssl/certs/ca-certificates.crt "$layer/usr/lib/ssl/cert.pem"

addons="$layer/usr/local/lib/sluice/addons"
SLUICE_ADDON_DIR=$addons "$sluice" addon install python nodejs sam >&2
# Type declarations are most of the SDK's size, and pip's bytecode names a temporary directory.
find "$addons" -type d \( -name dist-types -o -name __pycache__ \) -prune -exec rm -r {} +
# The image is read-only, so without bytecode every cold start would compile its imports.
python3 -m compileall -q --invalidation-mode unchecked-hash -s "$layer" -p / "$layer"/usr/lib/python3.* "$addons" >&2

archive --directory "$layer" etc usr var
