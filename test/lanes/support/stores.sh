# Installs Ceph's RADOS gateway from Debian, and versitygw and fake-gcs-server from the Go module
# proxy. Source this after lane.sh and call `install_stores`. Each install counts as a check and
# puts the server on the PATH.
source "$root/test/lanes/support/apt.sh"
STORES=${XDG_CACHE_HOME:-$HOME/.cache}/stratalog-lanes/stores
export STORES PATH="$root/node_modules/.bin:$STORES/bin:$PATH"

VERSITYGW=github.com/versity/versitygw/cmd/versitygw@v1.12.0
FAKE_GCS=github.com/fsouza/fake-gcs-server@v1.56.1

install_faketime() { apt_tool faketime; }
export -f install_faketime

# Builds are cached per version.
install_go() {
  local name=$1 package=$2
  if [ "$(cat "$STORES/bin/$name.version" 2>/dev/null)" = "$package" ]; then return; fi
  GOBIN=$STORES/bin go install "$package" || return
  echo "$package" >"$STORES/bin/$name.version"
}

install_stores() {
  check 'Ceph is installed' bash -euc 'apt_tool radosgw; apt_tool ceph-mon; apt_tool ceph-osd'
  install_go_stores
}

install_go_stores() {
  mkdir -p "$STORES/bin"
  export -f install_go
  check 'versitygw is built' bash -euc "install_go versitygw $VERSITYGW"
  check 'fake-gcs-server is built' bash -euc "install_go fake-gcs-server $FAKE_GCS"
}

# Exports the outputs of terraform/permissions as PERMISSIONS. Call it after terraform_copy.
export_permissions() {
  local module=-chdir=$WORK/terraform/permissions
  terraform "$module" apply -auto-approve -var bucket=bucket -var prefix=data/ >/dev/null
  PERMISSIONS=$(terraform "$module" output -json)
  export PERMISSIONS
}
