# Shared by the cluster lanes. They need root, iproute2, util-linux, python3 with venv, and PyPI on
# the first run. `isolated SCRIPT ARGS...` runs a lane in new network, mount and process namespaces.
# No traffic can leave them, and all processes and mounts end with the lane.
cd "$(dirname "${BASH_SOURCE[0]}")/../../.." || exit 1
export PATH="$PWD/node_modules/.bin:$PATH:/usr/sbin:/sbin"

skip_lane() {
  echo "skip  $1"
  exit 77
}

# Process ids repeat from lane to lane. Programs name shared memory by them, so it is private too.
in_namespaces() {
  unshare --net --mount --pid --fork --mount-proc --kill-child \
    sh -c 'mount -t tmpfs tmpfs /dev/shm && exec "$@"' sh "$@"
}
isolated() { in_namespaces node --disable-warning=TimeoutNegativeWarning "$@"; }

in_namespaces sh -c 'ip link add name br0 type bridge && ip link add type veth' 2>/dev/null ||
  skip_lane 'needs root, unshare, ip, and a kernel with bridge and veth devices'

venv=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/cluster/venv
root=$PWD
source test/lanes/support/toolchains.sh
install_venv "$venv" confluent-kafka==2.16.2 || skip_lane 'cannot install confluent-kafka'
export LANE_PYTHON=$venv/bin/python KAFKAJS_NO_PARTITIONER_WARNING=1
