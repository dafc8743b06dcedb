#!/bin/sh
# Starts a control node. If the volume is empty, the node first bootstraps or joins a cluster.
#   CONTROL_NODES  URLs of all control nodes
#   FOUNDER        the pod that may bootstrap a cluster, if any
set -eu
umask 077
operator=/etc/sluice/operator
token=/var/lib/sluice/join-token

if [ ! -e "$SLUICE_DATA_DIR/identity/identity.json" ]; then
    if [ -e "$operator/operator.token" ]; then
        # An interrupted join continues with its original token, which the cluster may have accepted already.
        if [ ! -e "$SLUICE_DATA_DIR/identity/joining.json" ]; then
            sluice --control "$CONTROL_NODES" --token-file "$operator/operator.token" --ca-file "$operator/ca.pem" \
                --timeout 30s cluster token create --role control --ttl 10m > "$token"
        fi
        export SLUICE_JOIN="$CONTROL_NODES" SLUICE_JOIN_TOKEN_FILE="$token"
    elif [ "${FOUNDER:-}" = "$POD_NAME" ]; then
        # The Secret proves that a cluster exists, so a pod that lost its volume never bootstraps a second one.
        export SLUICE_BOOTSTRAP=true
    else
        echo "cannot join the cluster: $operator/operator.token is missing; create the operator Secret, see deploy/docs/containers.md" >&2
        exit 1
    fi
fi
exec sluice-control --config /etc/sluice/settings/control.toml
