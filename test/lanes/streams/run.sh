#!/usr/bin/env bash
# Counts words with Kafka Streams 4.4.0 and exactly_once_v2 on three brokers. Each round kills a
# broker and the application. Takes `--rounds N` (default: 20), `--seed S` and `--protocol NAME`,
# which is the application's group.protocol (default: classic and streams in turn). Needs JDK 25,
# mvn and Maven Central in addition to what ../cluster/isolate.sh lists.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/clients.sh"
source "$lane_dir/../cluster/isolate.sh"

install_streams_jars || skip_lane 'cannot install Kafka Streams'
javac -J-XX:TieredStopAtLevel=1 -d "$WORK" -cp "$STREAMS_JARS/*" "$lane_dir/WordCount.java"
isolated test/lanes/streams/word-count.ts --classpath "$WORK:$STREAMS_JARS/*" "$@"
