#!/bin/sh
# Measures the cost of unauthenticated clients on brokers that the lane starts on loopback: 5,000 that
# announce large requests, 10,000 that send a byte every 10 seconds, and 2,000 half-done TLS
# handshakes. Checks the broker's memory and an authenticated client's latency. Takes two minutes.
set -eu
here=$(CDPATH='' cd -P "${0%/*}" && pwd)
root=$(CDPATH='' cd -P "$here/../../.." && pwd)
ulimit -n "$(ulimit -Hn)" 2>/dev/null || true
PATH=$root/node_modules/.bin:$PATH exec node "$here/lane.ts" "$@"
