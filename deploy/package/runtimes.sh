#!/usr/bin/env bash
# Prints the image layer with Node.js, Python, Bash and the add-ons. The interpreters are this machine's Debian packages.
#   deploy/package/runtimes.sh SLUICE_PROGRAM >LAYER
set -euo pipefail
shopt -s inherit_errexit
# shellcheck source=/dev/null
. "$(dirname "$0")/common.sh"
sluice=$1
# The add-ons must match the image's interpreters, not those of a version manager.
export PATH=/usr/bin:/bin

layer=$(mktemp -d)
trap 'rm -rf "$layer"' EXIT
mkdir -p "$layer"/{usr/{bin,lib/ssl,lib64,sbin},var/{lib/dpkg/status.d,tmp}}
chmod 1777 "$layer/var/tmp"
for name in bin lib lib64 sbin; do ln -s "usr/$name" "$layer/$name"; done

# The interpreters' own packages. Of their other dependencies, the image needs only the libraries.
mapfile -t packages < <(
    apt-cache depends --installed --recurse --important nodejs python3 | grep -E '^(lib)?(node|python3)[^:]*$'
    printf '%s\n' bash media-types netbase tzdata
)
dpkg --listfiles "${packages[@]}" | grep '^/' | grep -vE '^/usr/(include|share/(doc|info|locale|man))/|/(corepack|npm|npx)(/|$)' |
    while read -r file; do
        if [ -f "$file" ] || [ -L "$file" ]; then echo "${file#/}"; fi
    done | tar --create --directory / --files-from - | tar --extract --directory "$layer" --keep-directory-symlink

libraries=$(ldd /usr/bin/{node,python3} /bin/bash "$layer"/usr/lib/python3*/lib-dynload/*.so | sed -n 's|^\t.* => \(/.*\) (0x.*|\1|p' | sort -u)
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
