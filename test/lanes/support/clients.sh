# Installs the third-party clients that several lanes share. Source it after lane.sh. Each function
# fails if its tools or its registry are unavailable.
KAFKA_JARS=$(dirname "$CACHE")/java/lib
STREAMS_JARS=$(dirname "$CACHE")/streams/lib
PYTHON_VENV=$(dirname "$CACHE")/librdkafka/venv

has_tools() {
  local tool
  for tool in "$@"; do
    command -v "$tool" >/dev/null || { echo "$tool is missing"; return 1; }
  done
}

install_kafka_jars() { install_jars java "$KAFKA_JARS"; }
install_streams_jars() { install_jars streams "$STREAMS_JARS"; }

# Copies the dependencies of a lane's pom.xml to a directory.
install_jars() {
  local pom=$root/test/lanes/$1/pom.xml jars=$2 stamp
  has_tools java javac mvn || return 1
  stamp=$jars/done-$(cksum <"$pom" | cut -d' ' -f1)
  if [ -f "$stamp" ]; then return; fi
  rm -rf "$jars"
  if ! timeout 600 mvn -q -B -f "$pom" dependency:copy-dependencies \
    -DoutputDirectory="$jars" -DincludeScope=runtime >"$WORK/mvn.out" 2>&1; then
    tail -n 3 "$WORK/mvn.out"
    return 1
  fi
  touch "$stamp"
}

install_python_clients() {
  if [ -f "$PYTHON_VENV/done-2" ]; then return; fi
  has_tools python3 || return 1
  if ! { python3 -m venv "$PYTHON_VENV" && "$PYTHON_VENV/bin/pip" install --quiet \
    confluent-kafka==2.16.1 kafka-python==3.0.12 aiokafka==0.14.0 cramjam python-snappy lz4 zstandard; } >"$WORK/pip.out" 2>&1; then
    tail -n 3 "$WORK/pip.out"
    return 1
  fi
  touch "$PYTHON_VENV/done-2"
}
