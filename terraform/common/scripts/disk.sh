# shellcheck shell=bash
# Mounts the data disk, and formats it only if it is blank. This is the first of the update script's
# three parts. main.tf puts their variables and the cloud's functions before them.
DATA=/var/lib/stratalog

# A new disk reads as zeros, or as random bytes if the cloud encrypts it.
is_blank() {
  local code=0 bytes=4194304
  blkid --probe "$1" >/dev/null || code=$?
  [ "$code" = 2 ] || return 1
  # A file system with a damaged start still has a backup superblock. dumpe2fs prints it, then fails.
  [[ $(dumpe2fs -h -o superblock=32768 -o blocksize=4096 "$1" 2>&1) != *UUID* ]] || return 1
  head -c "$bytes" "$1" >"$SCRATCH/disk" || return 1
  [ "$(tr -d '\0' <"$SCRATCH/disk" | wc -c)" = 0 ] || [ "$(gzip <"$SCRATCH/disk" | wc -c)" -ge "$bytes" ]
}

is_attached() { [ -b "$(data_device)" ]; }
disk_tag() { blkid --probe --output value --match-tag "$2" "$1"; }

mount_disk() {
  local device uuid
  if mountpoint -q "$DATA"; then return; fi
  retry 120 is_attached || fail 'The data disk is not attached. Run terraform apply again.'
  device=$(data_device)
  if is_blank "$device"; then
    echo "Formatting the blank disk $device."
    mkfs.ext4 -q -b 4096 -m 0 -L stratalog "$device" </dev/null
  fi
  [ "$(disk_tag "$device" LABEL)" = stratalog ] ||
    fail "$device holds other or damaged data, and is left unchanged. Repair it, or attach a blank disk."
  uuid=$(disk_tag "$device" UUID)
  mkdir -p "$DATA"
  sed -i "\\| $DATA |d" /etc/fstab
  # With nofail, a missing disk stops only the broker and not the boot.
  echo "UUID=$uuid $DATA ext4 noatime,nodev,nosuid,nofail 0 2" >>/etc/fstab
  systemctl daemon-reload
  mount -o noatime,nodev,nosuid "$device" "$DATA"
  # systemd does not retry a unit whose disk came late.
  if systemctl is-enabled --quiet stratalog 2>/dev/null; then systemctl start stratalog || true; fi
}

grow_file_system() {
  local device rescan bytes
  device=$(findmnt --noheadings --first-only --output SOURCE "$DATA")
  # A SCSI disk may report its new size only after a rescan.
  rescan=/sys/class/block/${device##*/}/device/rescan
  if [ -w "$rescan" ]; then echo 1 >"$rescan"; fi
  bytes=$(blockdev --getsize64 "$device")
  if [ "$(recall disk-bytes)" != "$bytes" ] && resize2fs "$device"; then remember disk-bytes "$bytes"; fi
}
