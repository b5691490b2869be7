#!/usr/bin/env bash
# Compares the CPU time of a secure broker for each batch with that of another checkout:
# `secure.sh OTHER_CHECKOUT [ROUNDS]`. kcat sends batches of one record, as a user with ACLs, over
# TLS and SCRAM. The two brokers work at once on one core, so that a change of the machine's speed
# hits both. The first round warms them up.
set -euo pipefail
roots=("$(realpath "$1")" "$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")")
BATCHES=200000 work=$(mktemp -d) pids=() ports=()
trap 'kill "${pids[@]}"; wait; rm -r "$work"' EXIT
cd "$work" && seq -f '%0100g' $BATCHES >input
for at in 0 1; do
  program=${roots[at]}/bin/stratalog
  ports[at]=$("${roots[1]}/node_modules/.bin/node" --input-type=module -e \
    "console.log(String(await (await import('${roots[1]}/test/support/ports.ts')).freeBasePort()))")
  "$program" secure init --dir $at --broker "127.0.0.1:${ports[at]}"
  taskset -c 0 "$program" start --config $at/broker-1/stratalog.yaml --data-dir "$work/data-$at" \
    >$at.log 2>&1 &
  pids[at]=$!
  until grep -q ^ready $at.log; do kill -0 $!; sleep 0.2; done
  for words in 'topic create t --partitions 1 --config ack.after=write' \
    "user create app --save-password $at.password" 'acl grant app --producer --topic t'; do
    xargs "$program" <<<"$words --profile $at/admin/profile.yaml"
  done
done >/dev/null
ticks() { awk '{ print $14 + $15 }' "/proc/$1/stat"; }
send() {
  taskset -c 1 kcat -P -b "127.0.0.1:${ports[$1]}" -t t -X batch.num.messages=1 \
    -X security.protocol=SASL_SSL -X "ssl.ca.location=$1/ca.crt" -X sasl.mechanism=SCRAM-SHA-256 \
    -X sasl.username=app -X "sasl.password=$(<"$1.password")" <input
}
for ((round = 0; round <= ${2:-10}; round++)); do
  other=$(ticks "${pids[0]}") own=$(ticks "${pids[1]}")
  send 0 &
  send 1
  wait $!
  ((round == 0)) || echo $(($(ticks "${pids[0]}") - other)) $(($(ticks "${pids[1]}") - own))
done | awk '{ print "ticks:", $0; other += $1; own += $2 } END { print "this over the other:", own / other }'
