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
exec stratalog start "$@"
