#!/usr/bin/env bash
# `machine.sh ACTION ID` manages one machine of the lane: Debian with systemd as process 1, in its
# own namespaces. Its only disk is a loop device over $WORK/disk-ID, which outlives it. It cannot
# change the host's clock, kernel settings or devices.
set -euo pipefail
action=$1 id=$2
shift 2
home=$WORK/machine-$id

init_pid() { pgrep --parent "$(cat "$home/pid")"; }
run() { nsenter --target "$(init_pid)" --all env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"; }

# Runs as process 1 of the new namespaces.
init() {
  local name uuid
  mount -t overlay -o "lowerdir=$DEBIAN,upperdir=$home/upper,workdir=$home/work" overlay "$home/root"
  cd "$home/root"
  mkdir -p cloud bucket host etc/systemd/system/stratalog.service.d
  mount --bind -o ro "$WORK/cluster/cloud" cloud
  mount --bind "$WORK/bucket" bucket
  printf '[Service]\nReadWritePaths=/bucket\n' >etc/systemd/system/stratalog.service.d/bucket.conf
  cp /etc/hosts etc/hosts
  : >etc/resolv.conf
  echo "broker-$id" >etc/hostname
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  mount --no-mtab -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs dev
  for name in null zero full random urandom tty; do cp -a "/dev/$name" dev/; done
  mkdir -p dev/pts dev/disk/by-uuid
  mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  cp -a "$1" dev/data
  # On a real machine, udev creates this link.
  if uuid=$(blkid -p -o value -s UUID "$1") && [ -n "$uuid" ]; then ln -s /dev/data "dev/disk/by-uuid/$uuid"; fi
  pivot_root . host
  umount --lazy /host
  mount --make-rshared /
  exec env -i container=lane /usr/bin/setpriv \
    --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-audit_control,-audit_read /lib/systemd/systemd
}

boot() {
  local device group
  device=$(losetup --find --show "$WORK/disk-$id")
  group=$(mktemp -d "$CGROUP/machine-$id.XXXX")
  (
    # The kernel detaches an open loop device when its last user ends.
    exec 8<"$device"
    losetup --detach "$device"
    echo "$BASHPID" >"$home/pid"
    echo "$BASHPID" >"$group/cgroup.procs"
    exec nsenter --net="/run/netns/machine-$id" unshare --mount --pid --uts --ipc --cgroup --kill-child \
      bash "$0" init "$id" "$device"
  ) >"$home/console" 2>&1 </dev/null &
  for _ in $(seq 300); do
    sleep 0.2
    if [ "$(ps -o comm= -p "$(init_pid)" 2>/dev/null)" = systemd ] &&
      run systemctl is-active --quiet multi-user.target 2>/dev/null; then return; fi
  done
  cat "$home/console" >&2
  return 1
}

crash() {
  kill -9 "$(init_pid)"
  while [ -n "$(losetup --associated "$WORK/disk-$id")" ]; do sleep 0.1; done
}

create() {
  mkdir -p "$home"/{upper,work,root}
  truncate --size '>4G' "$WORK/disk-$id"
  printf %s "$USER_DATA" >"$home/upper/user-data"
  boot
  run bash /user-data
}

destroy() {
  crash
  rm -rf "$home"
}

erase() { rm -f "$WORK/disk-$id"; }

"$action" "$@"
