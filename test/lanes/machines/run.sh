#!/usr/bin/env bash
# Applies terraform/common to three Debian machines with systemd, then upgrades and replaces them
# under load. `--long` adds failed updates, certificates, a reboot, growth and the gateway's unit.
# Needs apt, micromamba, loop devices, overlayfs and cgroup v2, and all that isolate.sh lists.
# shellcheck source=/dev/null disable=SC2154
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
for library in cluster/isolate support/tools support/debian support/release; do source "$lane_dir/../$library.sh"; done

[ -e /dev/loop-control ] || skip_lane 'needs loop devices'
terraform_tools || skip_lane 'cannot install terraform'
DEBIAN=$(debian_root systemd systemd-sysv dbus curl e2fsprogs) || skip_lane 'cannot build a Debian root'
ARCHIVE=$(lane_release)
terraform_copy

cgroups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || skip_lane 'needs cgroup v2'
CGROUP=$(mktemp -d "$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/stratalog-lane.XXXX") || skip_lane 'cannot create a cgroup'
trap 'find "$CGROUP" -depth -type d -delete || true; lane_cleanup' EXIT
export WORK DEBIAN ARCHIVE CGROUP PATH=$root/bin:$PATH CHECK_SECONDS=1800

check_program plans bash "$lane_dir/plans.sh"
check_program machines unshare --net --mount --pid --fork --mount-proc --kill-child bash "$lane_dir/story.sh" "$@"
lane_end
