#!/bin/sh
# Loads a local broker with misbehaving clients: 10,000 idle connections, 5,000 that announce 100
# MiB, 10,000 slow writers and 1,000 consumers that never read. Checks the broker's memory and a
# normal client's latency against limits. Takes about a minute.
set -eu
here=$(CDPATH='' cd -P "${0%/*}" && pwd)
root=$(CDPATH='' cd -P "$here/../../.." && pwd)
# The broker holds one end of every connection and the lane the other, each in its own process.
ulimit -n "$(ulimit -Hn)" 2>/dev/null || true
PATH=$root/node_modules/.bin:$PATH exec node "$here/lane.ts"
