#!/usr/bin/env bash
# Installs the tools that most runs of CI need. Each lane can install its own tools, but
# lanes that run at the same time would compete for apt's lock and for the caches.
# `--small` leaves out the large tools, which no lane needs that is part of every run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
for library in clients stores; do source "$lane_dir/$library.sh"; done

# Commands, and the Debian packages that have them. Debian's Go, Java, Maven and Python are too old.
declare -A packages=(
  [ip]=iproute2 [unshare]=util-linux [mkfs.ext4]=e2fsprogs [mkfs.xfs]=xfsprogs [strace]=strace
  [faketime]=faketime [curl]=curl [openssl]=openssl [kcat]=kcat [redis-server]=redis-server
)

install_packages() {
  local tool missing=() apt=(apt-get -qq -o DPkg::Lock::Timeout=120 -o Acquire::Retries=3)
  for tool in "${!packages[@]}"; do
    command -v "$tool" >/dev/null || missing+=("${packages[$tool]}")
  done
  if [ ${#missing[@]} = 0 ]; then return; fi
  "${apt[@]}" update &&
    DEBIAN_FRONTEND=noninteractive "${apt[@]}" install -y --no-install-recommends "${missing[@]}" >/dev/null
}

build_go_programs() {
  mkdir -p "$STORES/bin" &&
    install_go versitygw "$VERSITYGW" &&
    install_go fake-gcs-server "$FAKE_GCS" &&
    go -C "$root/test/lanes/go" build -mod=readonly -o /dev/null . &&
    go -C "$root/test/lanes/cluster-tables" build -mod=readonly -o /dev/null .
}

# A download may fail once.
twice() { "$1" || "$1"; }

builds=
if [ "${1:-}" != --small ]; then
  packages+=([chromium]=chromium [radosgw]=radosgw [ceph-mon]=ceph-mon [ceph-osd]=ceph-osd)
  twice build_go_programs 2> >(grep -v '^go: downloading' >&2) &
  builds=$!
fi
code=0
for each in install_{packages,python_clients,kafka_jars,streams_jars}; do twice "$each" || code=1; done
[ -z "$builds" ] || wait "$builds" || code=1
exit "$code"
