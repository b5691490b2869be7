#!/usr/bin/env bash
# Enlarges the disk of a running machine. The machine is a virtual one with Debian's cloud kernel,
# because a loop device needs no SCSI rescan, and a container may not resize a mounted file system.
# It has no network. Its release is no archive, so each update ends after the disk's part.
# shellcheck source=test/lanes/machines/steps.sh
source "$(dirname "$0")/steps.sh"
mkdir "$WORK/growth" && cd "$WORK/growth" || exit 1

# Runs in the virtual machine, and reports on its console.
guest() {
  report() { echo "$1: $(df --block-size=1G --output=size /var/lib/stratalog | tail -n 1) GiB"; }
  bash /cloud/user-data
  until mountpoint -q /var/lib/stratalog; do sleep 1; done
  # The open file keeps the file system mounted, as a broker does.
  echo records >/var/lib/stratalog/file
  exec 3</var/lib/stratalog/file
  systemctl start stratalog-update
  report before
  for _ in 1 2 3 4 5; do
    sleep 2
    systemctl start stratalog-update
  done
  report "after, with $(cat <&3)"
  journalctl --no-pager --output cat --identifier stratalog-update
}

build_machine() {
  local release=stratalog-1-linux-x64.tar.gz
  echo archive >"$release"
  sha256sum "$release" >SHA256SUMS
  configure "$release"
  apply -parallelism=1 -var 'machine_command=printenv USER_DATA >cloud/user-data; true'
  mkfs.ext4 -q -d "$DEBIAN_WITH_KERNEL" system 2G
  mkdir root
  mount -o loop system root
  cp -r cloud root
  printf '%s\n' '#!/bin/bash' 'exec >/dev/ttyS0 2>&1' "$(declare -f guest)" guest >root/guest
  chmod +x root/guest
  echo 'SUBSYSTEM=="block", KERNEL=="sda", SYMLINK+="data"' >root/etc/udev/rules.d/90-data.rules
  umount root
  truncate --size 2G data
}

# Gives commands to QEMU's monitor.
operate() {
  eventually grep -qs '^before' console || { echo quit && return; }
  echo 'block_resize data 6G'
}

grows() {
  build_machine
  operate | timeout 600 qemu-system-x86_64 -nodefaults -display none -m 1G -no-reboot \
    -monitor stdio -serial file:console \
    -kernel "$DEBIAN_WITH_KERNEL/vmlinuz" -initrd "$DEBIAN_WITH_KERNEL/initrd.img" \
    -append 'root=/dev/vda rw quiet panic=-1 console=ttyS0 systemd.run=/guest' \
    -drive file=system,format=raw,if=virtio -device virtio-scsi-pci \
    -drive file=data,format=raw,if=none,id=data -device scsi-hd,drive=data
  prints 'before: 2 GiB.*after, with records: 6 GiB' cat console
}

step 'the mounted file system grows with its disk' grows
