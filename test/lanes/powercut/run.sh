#!/usr/bin/env bash
# Simulates power cuts on real file systems: three rounds each, or `--rounds 50` for a full run.
# Needs root and loop devices, and installs its tools. Exits with 77 if all is skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
source test/lanes/support/apt.sh
declare -A packages=([ext4]=e2fsprogs [xfs]=xfsprogs)
ran=0
if [ "$(id -u)" != 0 ] || [ ! -e /dev/loop-control ]; then
  echo 'skip  powercut: needs root and loop devices'
  exit 77
fi
for file_system in ext4 xfs; do
  if ! apt_tool "mkfs.$file_system" "${packages[$file_system]}" || ! apt_tool python3; then
    echo "skip  powercut on $file_system: cannot install mkfs.$file_system or python3"
    continue
  fi
  node test/lanes/powercut/powercut.ts --file-system "$file_system" "$@"
  ran=1
done
[ "$ran" = 1 ] || exit 77
