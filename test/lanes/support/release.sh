# shellcheck shell=bash
# Gives lanes a release of the working tree, built once for all of them. Source it after lane.sh.

# A broker would take this variable for an unknown setting.
export -n STRATALOG_RELEASE

# Prints the path of the archive for this machine. STRATALOG_RELEASE names one to use instead.
lane_release() (
  if [ -n "${STRATALOG_RELEASE:-}" ]; then exec echo "$STRATALOG_RELEASE"; fi
  cd "${root:?}" || exit
  local builds=${CACHE%/*}/release-builds out
  out=$builds/$({
    git rev-parse HEAD
    git diff HEAD
    git ls-files -oz --exclude-standard | xargs -0r sha256sum
  } | sha256sum | cut -c1-16)
  # Lanes that start together would build into the same folder.
  exec 9>"$builds.lock" && flock 9 || exit
  if [ ! -f "$out/SHA256SUMS" ]; then
    npm run --silent release -- --arch "$(node -p process.arch)" --out "$out" >/dev/null || exit
    find "$builds" -mindepth 1 -maxdepth 1 -mmin +60 -exec rm -rf {} +
  fi
  ls "$out"/*.tar.gz
)

# `older_release COMMIT VERSION` prints the path of that commit's archive, built as VERSION.
older_release() (
  set -o pipefail
  local out=$CACHE/release-$1-$2 tree=$WORK/older
  if [ ! -f "$out/SHA256SUMS" ]; then
    mkdir "$tree" && git -C "$root" archive "$1" | tar -x -C "$tree" && cd "$tree" || exit
    ln -s "$root/node_modules" .
    sed -i "/^export const VERSION/s/'.*'/'$2'/" src/base/version.ts
    npm run --silent release -- --arch "$(node -p process.arch)" --out "$out" >/dev/null || exit
  fi
  ls "$out"/*.tar.gz
)
