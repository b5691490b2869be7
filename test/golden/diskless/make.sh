#!/usr/bin/env bash
# Generates killed.tar.gz with the brokers of commit 72061b47: `make.sh CHECKOUT`. The directory and
# its bucket have a diskless topic with records from before a restore, with archived ones, with ones
# whose order is in the bucket, and with one that only the disk and a pack have.
set -euo pipefail
cli=$1/bin/stratalog here=$(cd "$(dirname "$0")" && pwd) root=$(mktemp -d)
trap 'kill -9 "$broker" 2>/dev/null; rm -rf "$root"' EXIT
store=(--store "file://$root/bucket") at=(--bootstrap 127.0.0.1:19092)
mkdir "$root/bucket"

start() {
  "$cli" start --data-dir "$root/data" "${store[@]}" --kafka 127.0.0.1:19092 --http 127.0.0.1:0 \
    --set journal.file.bytes=1048576 --set tier.cache.bytes=0 &
  broker=$!
  until "$cli" topic list "${at[@]}" >/dev/null 2>&1; do sleep 0.2; done
}
write() { echo "$1" | "$cli" produce clicks "${at[@]}"; }
await() { until compgen -G "$root/bucket/$1" >/dev/null; do sleep 0.2; done; }

start
"$cli" topic create clicks --config storage.mode=bucket --config retention.ms=-1 "${at[@]}"
write restored
await 'order/00000/*'
kill "$broker" && wait "$broker"
rm -r "$root/data"
"$cli" tier restore "${store[@]}" --data-dir "$root/data"
start
"$cli" topic alter clicks --config tier.upload.max.lag.ms=1000 "${at[@]}"
write archived
until grep -rqs archived "$root"/bucket/*/*/0/seg; do sleep 0.2; done
"$cli" topic alter clicks --unset tier.upload.max.lag.ms "${at[@]}"
write ordered
sleep 12
write unordered
kill -9 "$broker" && wait "$broker" || true
echo "{ \"madeMs\": $(date +%s)000 }" >"$root/state.json"
tar --sort=name --owner=0 --group=0 -czf "$here/killed.tar.gz" -C "$root" bucket data state.json
