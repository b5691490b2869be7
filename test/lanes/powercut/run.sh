#!/usr/bin/env bash
# Simulates power cuts on real file systems: three rounds each, or `--rounds 50` for a full run.
# Needs root and loop devices, and installs its tools.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export PATH="$PWD/node_modules/.bin:$PATH"
source test/lanes/support/apt.sh
declare -A packages=([ext4]=e2fsprogs [xfs]=xfsprogs)
if [ "$(id -u)" != 0 ] || [ ! -e /dev/loop-control ]; then
  echo 'skip  powercut: needs root and loop devices'
  exit 77
fi
LANE_BOOT_ID=$(mktemp)
export LANE_BOOT_ID
trap 'rm "$LANE_BOOT_ID"' EXIT
for file_system in ext4 xfs; do
  apt_tool "mkfs.$file_system" "${packages[$file_system]}"
  apt_tool python3
  # The mounts are private. A namespace of another lane would otherwise keep the file system alive.
  # shellcheck disable=SC2016
  unshare --mount sh -c 'mount --bind "$LANE_BOOT_ID" /proc/sys/kernel/random/boot_id && exec "$@"' - \
    node --disable-warning=TimeoutNegativeWarning test/lanes/powercut/powercut.ts \
    --file-system "$file_system" "$@"
done
