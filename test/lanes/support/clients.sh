# Installs the third-party clients that several lanes share. Source it after lane.sh. Each function
# fails if its tools or its registry are unavailable.
source "$root/test/lanes/support/toolchains.sh"
KAFKA_JARS=$(dirname "$CACHE")/java/lib
STREAMS_JARS=$(dirname "$CACHE")/streams/lib
PYTHON_VENV=$(dirname "$CACHE")/librdkafka/venv

install_kafka_jars() { install_jars java "$KAFKA_JARS"; }
install_streams_jars() { install_jars streams "$STREAMS_JARS"; }

# Copies the dependencies of a lane's pom.xml to a directory.
install_jars() {
  local pom=$root/test/lanes/$1/pom.xml jars=$2 stamp
  has_java_tools || return 1
  stamp=$jars/done-$(cksum <"$pom" | cut -d' ' -f1)
  if [ -f "$stamp" ]; then return; fi
  rm -rf "$jars"
  if ! timeout 600 mvn -q -B -f "$pom" validate dependency:copy-dependencies \
    -DoutputDirectory="$jars" -DincludeScope=runtime >"$WORK/mvn.out" 2>&1; then
    head -n 8 "$WORK/mvn.out"
    return 1
  fi
  touch "$stamp"
}

install_python_clients() {
  install_venv "$PYTHON_VENV" confluent-kafka==2.16.2 kafka-python==3.0.13 aiokafka==0.15.0 \
    cramjam python-snappy lz4 zstandard
}
