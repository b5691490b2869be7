#!/bin/sh
# Starts a broker with the flags that a pod template cannot express. The first three brokers found
# the cluster and later ones join it, so a new count restarts no pod.
set -eu
if [ "$STRATALOG_NODE_ID" -le 3 ]; then
  set -- --peer "$FOUNDERS" "$@"
else
  set -- --join "$(echo "$FOUNDERS" | sed 's/[0-9]@//g')" "$@"
fi
if [ -f /run/zone/name ]; then set -- --rack "$(cat /run/zone/name)" "$@"; fi
if [ -n "${EXTERNAL_HOST:-}" ]; then
  host=$(echo "$EXTERNAL_HOST" | sed "s/{id}/$STRATALOG_NODE_ID/g")
  port=$((EXTERNAL_PORT + EXTERNAL_PORT_STEP * (STRATALOG_NODE_ID - 1)))
  STRATALOG_LISTENERS=$STRATALOG_LISTENERS,EXTERNAL://0.0.0.0:9094
  STRATALOG_ADVERTISED_LISTENERS=$STRATALOG_ADVERTISED_LISTENERS,EXTERNAL://$host:$port
fi
exec stratalog start "$@"
