#!/usr/bin/env bash
# Lets the last release write Iceberg tables, some with wrong values, and then upgrades its broker.
# All tables must go on. The operator must hear of exactly those, and a rebuild must correct them.
# It needs the git history.
set -uo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
release=72061b47
if ! git -C "$root" cat-file -e "$release" 2>/dev/null; then
  skip values-upgrade "needs commit $release"
  lane_end
fi
mkdir "$WORK/old"
git -C "$root" archive "$release" package.json bin src adapters edge | tar -xC "$WORK/old"
ln -s "$root/node_modules" "$WORK/old/node_modules"

phase() {
  root=$2 lane_start --store "file://$WORK/bucket"
  http=$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")
  check_program "$1" "$root/node_modules/node/bin/node" "$lane_dir/tables.ts" "$1" \
    "$BOOTSTRAP" "http://${http#http://}" "file://$WORK/bucket"
}
phase before "$WORK/old"
lane_stop 1
phase after "$root"
lane_end
