# shellcheck shell=bash disable=SC2154
# Prepares the lanes that build and run the image. Source it after lane.sh. It needs root, apt, Go
# and micromamba, and skips the lane without them.
source "$root/test/lanes/cluster/isolate.sh"
source "$root/test/lanes/support/debian.sh"
source "$root/test/lanes/support/release.sh"
source "$root/test/lanes/support/stores.sh"
source "$root/test/lanes/support/tools.sh"

command -v buildah >/dev/null ||
  { apt-get update -qq && apt-get install -y -qq --no-install-recommends buildah; } >/dev/null ||
  skip_lane 'cannot install buildah'
command -v go >/dev/null || skip_lane 'needs Go'
mkdir -p "$STORES/bin"
install_go versitygw "$VERSITYGW"
# shellcheck disable=SC2119
LANE_DEBIAN=$(debian_root) || skip_lane 'cannot build a Debian root'
LANE_ARCHIVE=$(lane_release)
export LANE_DEBIAN LANE_ARCHIVE WORK

# Runs a script in namespaces that no traffic can leave, and counts its checks.
check_isolated() {
  CHECK_SECONDS=7200 check_program "$1" unshare --net --mount --pid --fork --mount-proc \
    --kill-child node "$lane_dir/$1" "${@:2}"
}
