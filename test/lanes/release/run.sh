#!/usr/bin/env bash
# Builds the release, unpacks it and uses it without Node on the PATH. `--all` adds a second build
# that must have the same bytes, the quick tests on its Node, and the arm64 archive. Needs the npm
# registry, PyPI and the git history.
# For arm64 it installs Debian's qemu-user and libstdc++6-arm64-cross.
# shellcheck source=/dev/null disable=SC2154,SC2317
set -euo pipefail
CHECK_SECONDS=${CHECK_SECONDS:-300}
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
source "$lane_dir/../support/apt.sh"
source "$lane_dir/../support/release.sh"
source "$lane_dir/../support/toolchains.sh"
export PATH="$root/node_modules/.bin:$PATH"
archive=$(lane_release)
built=${archive%/*}
cd "$WORK"
mkdir tools
ln -s "$(command -v readlink)" tools/

# The launcher is reached through two links, and finds only readlink on its PATH.
bare() { exec env -i PATH="$WORK/tools" TMPDIR="$WORK" "$WORK/tools/stratalog" "$@"; }
client() (bare "$@" --bootstrap "$(sed -n 's/^ready kafka=\([^ ]*\).*/\1/p' out)")

serve() {
  : >out
  bare start --kafka 127.0.0.1:0 --http 127.0.0.1:0 "$@" >out &
  pid=$!
  trap 'kill "$pid" 2>/dev/null || true' EXIT
  until grep -q '^ready ' out; do
    kill -0 "$pid"
    sleep 0.1
  done
}

# The link moves on while the old broker runs, as it does in an upgrade.
serve_old() {
  ln -sfn old current
  serve "$@"
  ln -sfn new current
}

stop() {
  kill "$pid"
  wait "$pid"
}

unpack() {
  (cd "$built" && sha256sum --check SHA256SUMS)
  mkdir new
  tar -xzf "$archive" -C new --strip-components=1
  ln -s new current
  ln -s ../current/bin/stratalog tools/
  [ -z "$(find new ! -type l \( -perm /022 -o ! -perm -004 \))" ]
  ls new/{LICENSE,infra/systemd/stratalog.service,infra/monitoring/alerts.yaml}
}

# The manual promises that glibc and libstdc++ are enough.
check_libraries() {
  ldd new/node_modules/.bin/node >libraries
  [ -z "$(grep -vE 'linux-vdso|ld-linux|lib(c|m|dl|pthread|gcc_s|stdc\+\+)\.so' libraries)" ]
}

# The archive's Node is older than the project's.
test_on_bundled_node() {
  local bin=$PWD/new/node_modules/.bin
  cd "$root" && PATH=$bin:$PATH vitest run --project 'quick-*'
}

validate_bill() {
  install_venv "$CACHE/venv" 'cyclonedx-python-lib[json-validation]==11.14.0'
  cmp new/bom.cdx.json "${archive%.tar.gz}.cdx.json"
  "$CACHE/venv/bin/python" "$lane_dir/bill.py" new
}

# Entry points are left out, because importing one runs it.
import_modules() {
  cd new
  node_modules/.bin/node --input-type=module -e "
    import * as fs from 'node:fs'
    const files = fs.globSync('dist/**/*.js')
    const modules = files.filter((file) => !/cli.main|threaded.thread|entry.workers/.test(file))
    for (const file of modules) await import('./' + file)
    const { dependencies } = JSON.parse(fs.readFileSync('package.json'))
    delete dependencies['@noble/hashes'] // these have only submodules
    delete dependencies['@noble/curves']
    for (const name in dependencies) await import(name)"
}

use() {
  serve --data-dir cores --cores 2 --store "file://$WORK/bucket"
  client topic create orders --config remote.storage.enable=true --config tier.upload.max.lag.ms=1000
  curl -fsS --compressed -H 'accept: text/html' "$(sed -n 's/^ready .*http=//p' out)" | grep -c preact
  seq 100 | client produce orders
  client consume orders --from start --until-end | sort -n | cmp - <(seq 100)
  until client cluster durability | grep 'unarchivedBytes: *0$'; do sleep 0.5; done
  stop
  (bare tier verify --store "file://$WORK/bucket")
  (bare secure init)
}

upgrade_and_roll_back() {
  mkdir old
  git -C "$root" archive 7e9ea9d | tar -x -C old
  ln -s "$root/node_modules" old/
  serve_old
  client topic create events --partitions 1
  echo 1 | client produce events
  (client doctor cluster 2>&1 || true) | grep 'upgrade it'
  stop
  cp -a data backup
  serve
  echo 2 | client produce events
  client consume events --from start --until-end | cmp - <(seq 2)
  stop
  serve_old --data-dir backup
  client consume events --from start --until-end | cmp - <(seq 1)
  stop
}

# The second build has another path, umask, time zone and file times, and a stray password.
rebuild() {
  umask 077
  git clone --quiet "$root" clone
  git -C "$root" diff --binary HEAD | git -C clone apply --index --allow-empty
  ln -s "$root/node_modules" clone/
  echo secret >clone/infra/monitoring/prometheus.password
  (cd clone && TZ=Asia/Tokyo npm run --silent release -- --arch "$(node -p process.arch)")
  diff clone/release/SHA256SUMS "$built/SHA256SUMS"
}

run_arm64() {
  (cd "$root" && npm run --silent release -- --arch arm64 --out "$WORK/arm64")
  cd arm64
  tar -xzf ./*.tar.gz --strip-components=1
  qemu-aarch64 -L /usr/aarch64-linux-gnu node_modules/.bin/node --input-type=module -e "
    import '@node-rs/crc32'
    import { startBroker } from './dist/src/main.js'
    await (await startBroker({ memory: true })).close()"
}

export root lane_dir WORK CACHE archive built
export -f bare client serve serve_old stop
step() {
  export -f "${2?}"
  check "$1" bash -euo pipefail -c "$2"
}
step 'checksums, contents and modes' unpack
step 'Node needs only the documented libraries' check_libraries
step 'the bill is valid and lists exactly the packages of the archive' validate_bill
step 'every module and dependency loads' import_modules
step 'two cores serve the console, produce, consume and archive' use
if git -C "$root" cat-file -e 7e9ea9d 2>/dev/null; then
  step 'an upgrade from 0.1.0, and back' upgrade_and_roll_back
else
  skip 'an upgrade from 0.1.0, and back' 'needs commit 7e9ea9d'
fi
if [ "${1:-}" = --all ]; then
  step 'a second build has the same bytes' rebuild
  CHECK_SECONDS=1200 step "the quick tests pass on the archive's Node" test_on_bundled_node
  apt_tool qemu-aarch64 qemu-user
  [ -e /usr/aarch64-linux-gnu/lib/libstdc++.so.6 ] || apt_tool libstdc++6-arm64-cross
  step 'the arm64 archive starts a broker' run_arm64
fi
lane_end
