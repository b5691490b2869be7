#!/usr/bin/env bash
# Rolls a secure cluster of a release to this code, one broker at a time. That release's gateway,
# producer and consumer go on, with a password, a certificate and an API key. Revocation and the
# one policy must then hold. `run.sh COMMIT` selects the release. It needs the git history and curl.
set -uo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
release=${1:-72061b47}
if ! git -C "$root" cat-file -e "$release" 2>/dev/null; then
  skip secure-upgrade "needs commit $release"
  lane_end
fi
cd "$WORK" && mkdir old || exit 1
git -C "$root" archive "$release" package.json bin src adapters edge | tar -xC old
ln -s "$root/node_modules" old/node_modules
old=$WORK/old/bin/stratalog new=$root/bin/stratalog
declare -A pids
trap 'kill -9 "${pids[@]}" 2>/dev/null; wait "${pids[@]}" 2>/dev/null; lane_cleanup' EXIT

# start NAME COMMAND... runs a server.
start() {
  : >"$1.log"
  "${@:2}" >>"$1.log" 2>&1 &
  pids[$1]=$!
}
stop() { kill "${pids[$1]}" && wait "${pids[$1]}"; unset "pids[$1]"; }
broker() { start "$2" "$1" start --config "secure/broker-$2/stratalog.yaml" "${@:3}"; }
# soon NAME CONDITION checks that a line of shell comes true.
soon() { CHECK_SECONDS=120 check "$1" bash -c "until $2; do sleep 0.5; done"; }
answers() { soon "$1" "curl -s -o /dev/null -w '%{http_code}' $3 $url | grep $2"; }

# The ports are reserved while this process runs.
start ports "$root/node_modules/.bin/node" --input-type=module -e "setInterval(() => {}, 1000)
  console.log(String(await (await import('$root/test/support/ports.ts')).freeBasePort()))"
soon 'ports are reserved' "grep -qx '[0-9]*' ports.log"
port=$(<ports.log)
url=http://127.0.0.1:$((port + 303))/v1/topics/t
"$old" secure init --broker "127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))" >init.log
"$old" secure client reader >>init.log
for id in 1 2 3; do
  printf 'http.trusted.gateways: User:gateway\njournal.file.bytes: 4194304\n' >>"secure/broker-$id/stratalog.yaml"
  broker "$old" $id
done
soon 'the release starts' 'grep ^ready 1.log && grep ^ready 2.log && grep ^ready 3.log'
export STRATALOG_PROFILE=secure/admin/profile.yaml
{
  "$old" topic create t --partitions 1
  for user in writer gateway leaver; do "$old" user create $user --save-password $user; done
  "$old" acl grant 'User:*' --producer --consumer --topic t --group g
} >>init.log
key=$("$old" gateway key robot --grant read:t 2>key.log)
sed -n '/^keys:/,$p' key.log >auth.yaml
gateway=(gateway --http "127.0.0.1:$((port + 303))" --brokers "https://127.0.0.1:$((port + 300))"
  --auth auth.yaml --tls-ca secure/ca.crt --user gateway --password-file gateway)
start gateway "$old" "${gateway[@]}"
mkfifo input
"$old" produce t --user writer --password-file writer <input >producer.log 2>&1 &
pids[producer]=$!
for ((n = 0; n < 20000; n++)); do [ -e enough ] && break; echo $n | tee -a sent; sleep 0.1; done >input &
pids[source]=$!
"$old" consume t --from start --profile secure/clients/reader/profile.yaml >received 2>consumer.log &
pids[consumer]=$!

for id in 1 2 3; do
  stop $id
  broker "$new" $id
  soon "broker $id is upgraded" "grep ^ready $id.log && '$new' cluster status"
  answers 'the gateway takes a key' 200 "-H x-api-key:$key"
  answers 'the gateway takes a password' 200 "-u writer:$(cat writer)"
  [ $id = 1 ] && check 'a deletion warns of the old brokers' bash -c "'$new' user delete leaver 2>&1 | grep 'may go on'"
done
touch enough
wait "${pids[source]}" && unset 'pids[source]'
soon 'every record arrives once' '[ -s sent ] && cmp sent received'

stop gateway
start gateway "$new" "${gateway[@]}"
soon 'a user is revoked' "'$new' user revoke robot"
answers 'its key is refused' 401 "-H x-api-key:$key"
check 'a certificate is revoked, with a warning of unrecorded ones' \
  bash -o pipefail -c "'$new' secure revoke reader 2>&1 | grep 'may lack certificates'"
soon 'its connection ends' "grep 'User:reader has ended' 1.log 2.log 3.log"
stop 2
broker "$new" 2 --set authorizer.class.name=
soon 'a broker without the authorizer is refused' "grep 'lacks authorizer.class.name' 2.log"
lane_end
