#!/usr/bin/env bash
# Applies terraform/common to three Debian machines with systemd, then upgrades and replaces them
# under load. It restores another cluster with the commands of terraform/README.md.
# `--long` adds failed updates, certificates, a reboot, growth, a larger disk and
# the gateway's unit. Needs the git history, apt, micromamba, loop devices, overlayfs and cgroup v2, and all
# that isolate.sh lists.
# shellcheck source=/dev/null disable=SC2154
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
for library in cluster/isolate support/tools support/debian support/release; do source "$lane_dir/../$library.sh"; done

[ -e /dev/loop-control ] || skip_lane 'needs loop devices'
terraform_tools || skip_lane 'cannot install terraform'
DEBIAN=$(debian_root systemd systemd-sysv dbus curl e2fsprogs) || skip_lane 'cannot build a Debian root'
ARCHIVE=$(lane_release)
# The cluster starts on this release and goes back to it, so move it on when a new format rules that out.
OLDER_ARCHIVE=$(older_release 06f7a25 0.0.9) || skip_lane 'cannot build an older release'
terraform_copy

cgroups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || skip_lane 'needs cgroup v2'
CGROUP=$(mktemp -d "$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/stratalog-lane.XXXX") || skip_lane 'cannot create a cgroup'
trap 'find "$CGROUP" -depth -type d -delete || true; lane_cleanup' EXIT
export WORK DEBIAN ARCHIVE OLDER_ARCHIVE CGROUP PATH=$root/bin:$PATH CHECK_SECONDS=1800

check_program plans bash "$lane_dir/plans.sh"
story=(unshare --net --mount --pid --fork --mount-proc --kill-child bash "$lane_dir/story.sh")
mkdir "$WORK/new" && cp -r "$WORK/terraform" "$WORK/new"
check_program 'a new cluster' env WORK="$WORK/new" "${story[@]}" --new
check_program machines "${story[@]}" "$@"

install_virtual_machine() {
  [ "$(uname -m)" = x86_64 ] || return
  command -v qemu-system-x86_64 >/dev/null ||
    { apt-get update -qq && apt-get install -y -qq --no-install-recommends qemu-system-x86; } >/dev/null || return
  DEBIAN_WITH_KERNEL=$(debian_root systemd systemd-sysv udev e2fsprogs linux-image-cloud-amd64)
}
if [ "${1:-}" = --long ]; then
  if install_virtual_machine; then
    export DEBIAN_WITH_KERNEL
    check_program 'disk growth' unshare --net --mount --pid --fork --kill-child bash "$lane_dir/disk-growth.sh"
  else
    skip 'disk growth' 'needs x64, QEMU and a Debian root with a kernel'
  fi
fi
lane_end
