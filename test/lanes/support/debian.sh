# shellcheck shell=bash
# Builds Debian 13 roots for the lanes, and caches them. It needs root and apt.

# `debian_root [PACKAGE...]` prints the path of a minimal root with these packages. Lanes share
# the root, so copy it or mount an overlay before you write to it.
debian_root() (
  set -o pipefail
  local cache=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/debian packages target mirror
  PATH=$PATH:/usr/sbin:/sbin
  packages=$(printf '%s\n' ca-certificates "$@" | sort -u | paste -sd,)
  target=$cache/trixie-$(sha256sum <<<"$packages" | cut -c1-12)
  mkdir -p "$cache" && exec 9>"$target.lock" && flock 9 || exit 1
  if [ ! -d "$target" ]; then
    command -v debootstrap >/dev/null ||
      { apt-get update -qq && apt-get install -y -qq debootstrap; } >&2 || exit 1
    # Without a Debian mirror in apt's sources, debootstrap uses its default.
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    rm -rf "$target.partial"
    # The mount namespace removes debootstrap's mounts even if it is killed.
    unshare --mount debootstrap --variant=minbase --include="$packages" trixie \
      "$target.partial" ${mirror:+"$mirror"} >"$target.log" 2>&1 ||
      { tail "$target.log" >&2 && exit 1; }
    rm -f "$target.partial"/var/cache/apt/archives/*.deb
    mv "$target.partial" "$target" || exit 1
  fi
  echo "$target"
)
