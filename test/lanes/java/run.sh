#!/usr/bin/env bash
# Tests the Java clients and command-line tools of Apache Kafka 4.4.0. Needs JDK 25, mvn, and Maven
# Central on the first run.
set -euo pipefail
LANE_BROKERS=${LANE_BROKERS:-3}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"

install_kafka_jars || { skip java 'cannot install the clients'; lane_end; }
jvm=(java -Dfile.encoding=UTF-8 -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xlog:disable)
java=("${jvm[@]}" -cp "$WORK/classes:$KAFKA_JARS/*")
javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -nowarn -d "$WORK/classes" -cp "$KAFKA_JARS/*" "$lane_dir"/*.java

node="$root/node_modules/node/bin/node"
"$node" --disable-warning=ExperimentalWarning "$lane_dir/codec-table.ts" >"$WORK/codecs"
check_program 'codecs' "${java[@]}" Codecs "$WORK/codecs"
CHECK_SECONDS=300 check "the operator's keystore" "$node" "$root/node_modules/vitest/vitest.mjs" run \
  --root "$root" test/operator/namespace/secrets -t 'Java signs'

lane_start
CHECK_SECONDS=240 check_program 'java' "${java[@]}" Lane "$BOOTSTRAP"
mapfile -t http < <(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK"/broker?.out)
check_program 'operator' "${java[@]}" Operator "$BOOTSTRAP" "${http[@]}"

tools=org.apache.kafka.tools
# Runs a tool, and fails unless its output matches the expression.
tool() {
  local expected=$1 class=$2
  shift 2
  "${java[@]}" "$class" "$@" >"$WORK/tool.out" 2>&1 || { cat "$WORK/tool.out"; return 1; }
  [ -z "$expected" ] || grep -Eq -- "$expected" "$WORK/tool.out" || { cat "$WORK/tool.out"; return 1; }
}
# Runs a tool through `check`. Takes the check's name, then the pattern of the expected output.
try() {
  local name=$1
  shift
  check "$name" bash -c "$(declare -p java WORK); $(declare -f tool); tool \"\$@\"" tool "$@"
}
b=(--bootstrap-server "$BOOTSTRAP")

# The first tool archives its classes, which halves the start of the others.
java=("${jvm[@]}" -cp "$KAFKA_JARS/*" -XX:ArchiveClassesAtExit="$WORK/tools.jsa")
try 'kafka-topics --create' 'Created topic t' $tools.TopicCommand "${b[@]}" --create --topic t \
  --partitions 3 --replication-factor "$LANE_BROKERS" --config retention.ms=86400000
java[-1]=-XX:SharedArchiveFile=$WORK/tools.jsa
try 'kafka-topics --list' '^t$' $tools.TopicCommand "${b[@]}" --list
try 'kafka-topics --describe' 'PartitionCount: 3.*retention.ms=86400000' \
  $tools.TopicCommand "${b[@]}" --describe --topic t
try 'kafka-topics --alter' '' $tools.TopicCommand "${b[@]}" --alter --topic t --partitions 4
try 'kafka-configs --alter' 'Completed updating config' $tools.ConfigCommand "${b[@]}" --alter \
  --entity-type topics --entity-name t --add-config segment.bytes=1048576
try 'kafka-configs --describe' 'segment.bytes=1048576' $tools.ConfigCommand "${b[@]}" --describe \
  --entity-type topics --entity-name t
try 'kafka-configs --describe --all of the broker' 'log.retention' $tools.ConfigCommand "${b[@]}" \
  --describe --all --entity-type brokers --entity-name 1
try 'kafka-producer-perf-test' '20000 records sent' $tools.ProducerPerformance \
  --bootstrap-server "$BOOTSTRAP" --topic t --num-records 20000 --record-size 100 --throughput -1
try 'kafka-consumer-perf-test' ', 20000, ' $tools.ConsumerPerformance "${b[@]}" --topic t \
  --num-records 20000 --timeout 30000
printf 'k1\tv1\nk2\tv2\n' >"$WORK/lines"
check 'kafka-console-producer' bash -c "$(declare -p java); \"\${java[@]}\" $tools.ConsoleProducer \
  --bootstrap-server $BOOTSTRAP --topic lines --reader-property parse.key=true <'$WORK/lines'"
try 'kafka-console-consumer in a group' '^k1.v1$' $tools.consumer.ConsoleConsumer "${b[@]}" \
  --topic lines --from-beginning --max-messages 2 --group lane --formatter-property print.key=true
groups=$tools.consumer.group.ConsumerGroupCommand
try 'kafka-consumer-groups --list' '^lane$' $groups "${b[@]}" --list
try 'kafka-consumer-groups --describe' 'lines +0 +2 +2 +0' $groups "${b[@]}" --describe --group lane
try 'kafka-consumer-groups --reset-offsets' 'lines +0 +0' $groups "${b[@]}" --reset-offsets \
  --group lane --topic lines --to-earliest --execute
try 'kafka-consumer-groups --delete-offsets' 'success|Successful' $groups "${b[@]}" --delete-offsets \
  --group lane --topic lines
try 'kafka-consumer-groups --delete' 'was successful' $groups "${b[@]}" --delete --group lane
shares=("$tools.consumer.group.ShareGroupCommand" "${b[@]}" --group jobs:1)
try 'kafka-share-groups --reset-offsets' 'lines +0 +0' "${shares[@]}" --reset-offsets --topic lines \
  --to-earliest --execute
try 'kafka-share-groups --describe' 'jobs:1 +lines +0 +0 +2' "${shares[@]}" --describe
try 'kafka-share-groups --delete' 'was successful' "${shares[@]}" --delete
try 'kafka-get-offsets' 'lines:0:2' $tools.GetOffsetShell "${b[@]}" --topic lines
printf '{"version":1,"partitions":[{"topic":"lines","partition":0,"offset":1}]}' >"$WORK/delete.json"
try 'kafka-delete-records' 'low_watermark: 1' $tools.DeleteRecordsCommand "${b[@]}" \
  --offset-json-file "$WORK/delete.json"
try 'kafka-broker-api-versions' 'Produce\(0\): 0 to 13 \[usable: 13\]' \
  $tools.BrokerApiVersionsCommand "${b[@]}"
try 'kafka-cluster cluster-id' 'Cluster ID: ' $tools.ClusterTool cluster-id "${b[@]}"
try 'kafka-topics --create with the settings of 4.4' 'Created topic' $tools.TopicCommand "${b[@]}" \
  --create --topic new --config max.decompressed.message.bytes=9000 --config remote.copy.lag.ms=1000
try 'kafka-log-dirs' '"partition":"lines-0"' $tools.LogDirsCommand "${b[@]}" --describe
try 'kafka-groups --list' '' $tools.GroupsCommand "${b[@]}" --list
if [ "$LANE_BROKERS" -ge 3 ]; then
  printf '{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[3,2]}]}' >"$WORK/move.json"
  move=("$tools.reassign.ReassignPartitionsCommand" "${b[@]}" --reassignment-json-file "$WORK/move.json")
  try 'kafka-reassign-partitions --execute' 'Successfully started' "${move[@]}" --execute --throttle 9000000
  try 'kafka-metadata-quorum' 'Follower' $tools.MetadataQuorumCommand "${b[@]}" describe --replication
  try 'kafka-reassign-partitions --verify' 'Clearing topic-level throttles' "${move[@]}" --verify
  try 'kafka-leader-election' 'Successfully completed|already elected' $tools.LeaderElectionCommand \
    "${b[@]}" --election-type preferred --topic t --partition 0
fi
try 'kafka-topics --delete' '' $tools.TopicCommand "${b[@]}" --delete --topic t
lane_end
