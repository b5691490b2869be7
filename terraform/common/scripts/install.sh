# shellcheck shell=bash
# Prepares a revision beside the running one. A revision is a folder with the settings, the keys and
# a link to the release. Its name is a hash of all that needs a restart.
RELEASE=/opt/stratalog/releases/$RELEASE_SHA256
REVISIONS=/etc/stratalog.d
# The broker reloads these files, so they are no part of the hash.
CERTIFICATES=(broker.pem public.pem ca.crt client-ca.crt public-ca.crt)

node() { "$RELEASE/node_modules/.bin/node" "$@"; }
sha256() { sha256sum | cut -d' ' -f1; }

install_release() {
  local partial=/opt/stratalog/releases/partial
  if [ -d "$RELEASE" ]; then return; fi
  rm -rf "$partial"
  mkdir -p "$partial/files"
  (fetch_object "$RELEASE_KEY" "$partial/archive") || fail "Cannot download $RELEASE_KEY. Run terraform apply again."
  [ "$(sha256 <"$partial/archive")" = "$RELEASE_SHA256" ] ||
    fail "$RELEASE_KEY has the wrong checksum and is not installed. Upload the release again."
  tar -xzf "$partial/archive" -C "$partial/files" --strip-components=1 --no-same-owner
  "$partial/files/bin/stratalog" --version || fail "The release does not run here. Build it for $(uname -m)."
  systemd-sysusers "$partial/files/infra/systemd/sysusers.conf"
  sync -f "$partial"
  mv "$partial/files" "$RELEASE"
  rm -rf "$partial"
}

unpack_files() {
  local secrets
  secrets=$(fetch_secrets) || fail "Cannot read this broker's secret. Check the machine's identity."
  [ "$(printf %s "$secrets" | sha256)" = "$SECRETS_SHA256" ] ||
    fail 'The secret belongs to another apply than this script. Finish terraform apply.'
  printf %s "$secrets" | FILES=$FILES node -e '
    const files = { ...JSON.parse(process.env.FILES), ...JSON.parse(fs.readFileSync(0)) }
    for (const [name, text] of Object.entries(files))
      fs.writeFileSync(path.join(process.argv[1], name), text)' "$1"
}

# All brokers load a new certificate at once, so a wrong one must not reach them.
check_certificate() {
  node -e '
    const pem = fs.readFileSync(process.argv[1])
    const { X509Certificate, createPrivateKey } = require("node:crypto")
    const leaf = new X509Certificate(pem)
    assert(leaf.checkPrivateKey(createPrivateKey(pem)))
    assert(leaf.checkHost(process.argv[2]))
    assert(Date.parse(leaf.validTo) > Date.now())' "$1" "$BROKER_HOST" 2>/dev/null ||
    fail "$2 must hold an unexpired PEM certificate for $BROKER_HOST and its unencrypted key."
}

# Writes the files of a revision to the folder $1, and its name to $SCRATCH/revision.
write_revision() {
  local file
  mkdir "$1"
  unpack_files "$1"
  check_certificate "$1/broker.pem" broker.pem
  if [ "$HAS_CERTIFICATE" = true ]; then
    check_certificate "$SCRATCH/public.pem" tls_secret_id
    cp "$SCRATCH/public.pem" "$1"
    node -p 'process.argv[1] || tls.rootCertificates.join("\n")' -- "$CERTIFICATE_CA" >"$1/public-ca.crt"
  fi
  echo "$SETTINGS" >"$1/stratalog.yaml"
  echo "$ENVIRONMENT" >"$1/environment"
  for file in "$1"/*; do
    if [[ " ${CERTIFICATES[*]} " != *" ${file##*/} "* ]]; then sha256sum "$file"; fi
  done | cat - <(echo "$RELEASE_SHA256") | sha256 | cut -c1-16 >"$SCRATCH/revision"
  # The cluster key already grants every right, so a password derived from it exposes nothing more.
  cat <(echo stratalog-update) "$1/cluster.key" | sha256 >"$1/update.password"
  ln -s "$RELEASE" "$1/release"
  chown -hR root:stratalog "$1"
  chmod -R u=rwX,g=rX,o= "$1"
}

# Copies the folder $1 to revision $2 unless that exists.
store_revision() {
  if [ -d "$REVISIONS/$2" ]; then return; fi
  "$RELEASE/bin/stratalog" config explain --config "$1/stratalog.yaml" >/dev/null ||
    fail 'The settings are invalid and are not applied. Correct them and run terraform apply.'
  { echo && "$RELEASE/bin/stratalog" secure credential stratalog-update --password-file "$1/update.password"; } >>"$1/credentials"
  rm -rf "$REVISIONS/.partial"
  cp -a "$1" "$REVISIONS/.partial"
  sync -f "$REVISIONS"
  mv "$REVISIONS/.partial" "$REVISIONS/$2"
}

# Copies the certificates of the folder $1 to all revisions, and writes the profile of this script.
renew_certificates() {
  local folder name
  for folder in "$REVISIONS"/*/; do
    for name in "${CERTIFICATES[@]}"; do
      if [ ! -f "$1/$name" ] || cmp -s "$1/$name" "$folder$name"; then continue; fi
      cp -a "$1/$name" "$folder.new"
      sync "$folder.new"
      mv "$folder.new" "$folder$name"
    done
  done
  # During a change of tls_secret_id, other brokers may still have the previous CA.
  find "$REVISIONS" \( -name ca.crt -o -name public-ca.crt \) -exec awk 1 {} + >"$REVISIONS/trusted.crt"
  printf '%s\n' "bootstrap: $BOOTSTRAP" 'tls-ca: trusted.crt' 'user: stratalog-update' \
    'password-file: /etc/stratalog/update.password' >"$REVISIONS/profile.yaml"
}

# The broker watches its certificate files, so it stops before the links change.
start_revision() {
  if [ -f /etc/systemd/system/stratalog.service ]; then systemctl stop stratalog; fi
  ln -sfnT "$REVISIONS/$1" /etc/stratalog
  ln -sfnT "$(readlink /etc/stratalog/release)" /opt/stratalog/current
  ln -sfnT /opt/stratalog/current/bin/stratalog /usr/local/bin/stratalog
  install -m 644 /opt/stratalog/current/infra/systemd/stratalog.service /etc/systemd/system/
  systemctl enable --quiet stratalog
  # The caller detects a failed start, and rolls back.
  systemctl start stratalog || true
}

remove_unused() {
  local folder
  for folder in "$REVISIONS"/*/ /opt/stratalog/releases/*/; do
    [ "$folder" -ef /etc/stratalog ] || [ "$folder" -ef /opt/stratalog/current ] || rm -rf "$folder"
  done
}
