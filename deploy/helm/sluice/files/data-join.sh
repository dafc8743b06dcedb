#!/bin/sh
# Creates a join token for a data node whose volume is empty. The node itself never sees the operator token.
#   CONTROL_NODES  URLs of all control nodes
set -eu
umask 077
operator=/etc/sluice/operator
token=/var/lib/sluice/join-token

# A node that has joined needs no token, and an interrupted join continues with its original one.
[ ! -e "$SLUICE_DATA_DIR/identity.json" ] || exit 0
[ ! -e "$SLUICE_DATA_DIR/joining.json" ] || exit 0
if [ ! -e "$operator/operator.token" ]; then
    echo "cannot join the cluster: $operator/operator.token is missing; create the operator Secret, see deploy/docs/containers.md" >&2
    exit 1
fi
sluice --control "$CONTROL_NODES" --token-file "$operator/operator.token" --ca-file "$operator/ca.pem" \
    --timeout 30s cluster token create --role data --ttl 1h > "$token"
