#!/usr/bin/env bash
# The life of one cluster, under load from librdkafka. run.sh starts it in new namespaces.
# It begins on the older release. With --new, it founds and restores a cluster on the current one.
# shellcheck source=test/lanes/machines/steps.sh
source "$(dirname "$0")/steps.sh"
[ "$$" = 1 ] && mkdir "$WORK/cluster" && cd "$WORK/cluster" || exit 1
export STRATALOG_PROFILE=$PWD/secure/admin/profile.yaml
SETTINGS='"num.partitions" = 7, "http.trusted.gateways" = "User:gateway"'
ENCRYPTION='"encryption.key.file" = "master.keys", "encryption.bucket.enable" = false'
KMS_CREDENTIALS='AWS_ACCESS_KEY_ID = "lane", AWS_SECRET_ACCESS_KEY = "lane"'

machine() { bash "$here/machine.sh" "$@"; }
on() { machine run "$@"; }
journal() { on "$1" journalctl --no-pager --output cat --identifier stratalog-update "${@:2}"; }
runs() { for id in "$@"; do on "$id" systemctl show --value --property InvocationID stratalog; done; }
healthy() { eventually stratalog cluster status; }
replace() { apply -replace="terraform_data.broker[\"$1\"]"; }

# Runs the updates at the same moment, which is the worst that the timers can do.
update() {
  local id pid pids=() code=0
  for id in "$@"; do
    on "$id" systemctl reset-failed stratalog-update
    on "$id" systemctl start stratalog-update &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || code=1; done
  return "$code"
}

# The first call may join a run of the timer that began before the last change.
converge() {
  update "$@" || true
  eventually update "$@"
}

update_fails() {
  local since=$EPOCHSECONDS
  update "$1" || true
  fails update "$1"
  eventually prints "$2" journal "$1" --since "@$since"
}

print_journals() {
  for home in "$WORK"/machine-*; do
    on "${home##*-}" journalctl --no-pager --lines 30 --unit 'stratalog*' | cut -c1-400
  done
}
trap '[ $? = 0 ] || print_journals' EXIT

create_network() {
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add name br0 address 02:00:00:00:00:fe up type bridge
  ip address add 10.77.0.254/24 dev br0
  echo '127.0.0.1 localhost' >hosts
  for id in 1 2 3 4; do
    ip netns add "machine-$id"
    ip link add "veth$id" master br0 up type veth peer name eth0 netns "machine-$id"
    ip -n "machine-$id" address add "10.77.0.$id/24" dev eth0
    for device in lo eth0; do ip -n "machine-$id" link set "$device" up; done
    echo "10.77.0.$id broker-$id.lane.internal" >>hosts
  done
  mount --bind hosts /etc/hosts
}

founding() {
  create_network
  mkdir -m 777 "$WORK/bucket"
  # An encrypted cloud disk can start with random bytes.
  openssl enc -aes-128-ctr -K 00 -iv 00 -in <(head -c 8M /dev/zero) -out "$WORK/disk-2"
  configure "$@"
  secure_init --dir company --san=broker-{2,3,4}.lane.internal
  cat secure/ca.crt company/ca.crt | tee trusted.crt >secure/admin/ca.crt
  variable machine_command "\"bash $here/machine.sh\""
  apply
  for id in 1 2 3; do eventually prints 'runs revision' journal "$id"; done
  healthy
  prints 'orders 3 3' stratalog topic list
}

start_load() {
  local options
  options=$(printf '{"bootstrap": "%s", "partitions": ["orders-0", "orders-1", "orders-2"], "rate": 10,
    "settings": {"security.protocol": "SASL_SSL", "ssl.ca.location": "trusted.crt", "reconnect.backoff.max.ms": 500,
    "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "admin", "sasl.password": "%s"}}' \
    "$(terraform output -raw bootstrap_servers)" "$(cat secure/admin/password)")
  until [ -e stop-load ]; do sleep 0.2; done |
    "$LANE_PYTHON" "$here/../cluster/clients.py" "$options" >history.jsonl 2>librdkafka.log &
}

units() {
  on 1 cp /opt/stratalog/current/infra/systemd/stratalog-gateway.service /etc/systemd/system/
  prints '^ $' on 1 systemd-analyze verify --man=no stratalog{,-gateway,-update}.service stratalog-update.timer
  on 1 systemd-analyze security --threshold=17 stratalog.service stratalog-gateway.service
  prints 'Permission denied' fails on 1 runuser -u stratalog-gateway cat /etc/stratalog/cluster.key
}

# Runs the end of the AWS start-up script twice, with a stand-in for AWS's package.
session_manager() {
  local script folder
  folder=cloud/agent/debian_$(on 1 dpkg --print-architecture)
  mkdir -p agent/DEBIAN "$folder"
  printf '%s\n' 'Package: amazon-ssm-agent' 'Version: 1' 'Architecture: all' 'Maintainer: lane' \
    'Description: stand-in' >agent/DEBIAN/control
  install -D /dev/stdin agent/usr/bin/amazon-ssm-agent <<<$'#!/bin/sh\nexec sleep infinity'
  install -D -m 644 /dev/stdin agent/usr/lib/systemd/system/amazon-ssm-agent.service \
    <<<$'[Service]\nExecStart=/usr/bin/amazon-ssm-agent\n[Install]\nWantedBy=multi-user.target'
  dpkg-deb --build agent "$folder/amazon-ssm-agent.deb"
  script=$(terraform console <<<'base64encode(templatefile("../terraform/aws/session-manager.sh.tftpl", { agent_url = "file:///cloud/agent" }))' |
    tr -d '"' | base64 -d)
  on 1 bash -euc "$script"
  on 1 systemctl is-active amazon-ssm-agent
  rm -r cloud/agent
  on 1 bash -euc "$script"
}

repetition() {
  local before
  before=$(runs 1)
  on 1 bash /user-data
  on 1 rm /opt/stratalog/state/finished
  converge 1
  [ "$(runs 1)" = "$before" ]
}

restoration() {
  local readme=../terraform/README.md
  echo archived | stratalog produce orders --partition 0
  eventually prints '"records": 1,' stratalog tier restore --dry-run --json --store "file://$WORK/bucket" \
    --key-file secure/broker-1/encryption.key
  for id in 1 2 3; do on "$id" systemctl stop stratalog-update.timer stratalog; done
  grep '^restore = ' "$readme" >restore.auto.tfvars
  disk=terraform_data.disk machine=terraform_data.broker TF_CLI_ARGS_apply=-auto-approve \
    timeout 600 bash -ec "$(awk '/^```/ { on = /restore/; next } on' "$readme")"
  for id in 1 2 3; do eventually prints 'Formatting.*runs revision' journal "$id"; done
  prints 'orders 3 3' stratalog topic list
  echo new | stratalog produce orders --partition 0
  [ "$(stratalog consume orders --until-end)" = $'archived\nnew' ]
}

# Applies the archive $1. Each broker must then report its version, and have restarted alone.
roll_to() {
  local id version since=$EPOCHSECONDS
  version=$(sed -E 's/stratalog-(.*)-linux.*/\1/' <<<"${1##*/}")
  variable release "\"$1\""
  apply
  converge 1 2 3
  echo "user = admin:$(cat secure/admin/password)" >login
  for id in 1 2 3; do
    curl -fsS --noproxy '*' --config login --cacert trusted.crt "https://broker-$id.lane.internal:9392/metrics" >metrics
    grep -F "version=\"$version\"" metrics
    prints "^$(sha256sum <"$1" | cut -c1-64) $" on "$id" ls /opt/stratalog/releases
  done
  for id in 1 2 3; do on "$id" journalctl --output short-unix --since "@$since" --unit stratalog; done | sort -n >restarts
  prints '^(Stopping ready kafka ){3}$' grep -oE 'Stopping|ready kafka' restarts
  healthy
}

# A finalized feature level would reject the older release.
trial() {
  variable settings '{ "auto.feature.upgrade.enable" = false }'
  roll_to "$ARCHIVE"
}

upgrade() {
  variable settings "{ $SETTINGS }"
  roll_to "$ARCHIVE"
  stratalog topic create defaults
  prints 'defaults 7 3' stratalog topic list
}

# The KMS starts late, as a new permission does. It listens on each machine's loopback.
master_key() {
  local before arn=arn:aws:kms:here:1:key/1
  before=$(runs 1 2 3)
  echo "aws-kms://$arn?endpoint=http://127.0.0.1:4599 $(openssl rand -base64 32)" >master.keys
  for id in 1 2 3; do cp master.keys "secure/broker-$id"; done
  variable kms_key_ids "[\"$arn\"]"
  variable environment "{ $KMS_CREDENTIALS }"
  variable settings "{ $SETTINGS, $ENCRYPTION }"
  apply
  update_fails 1 'Cannot decrypt.*waits until the KMS decrypts'
  [ "$(runs 1 2 3)" = "$before" ]
  fails prints __stratalog_lock stratalog topic list
  for id in 1 2 3 4; do nsenter --net="/run/netns/machine-$id" node "$here/kms.ts" 4599 >/dev/null 2>&1 & done
  converge 1 2 3
  for id in 1 2 3; do on "$id" test -f /var/lib/stratalog/data/keys.json; done
}

old_disk() {
  healthy
  WAIT_SECONDS=240 ../terraform/common/replace-machines.sh terraform_data.broker 2
  prints 'Starting revision' journal 2
  fails prints Formatting journal 2
}

empty_disk() {
  rm "$WORK/disk-1"
  replace 1
  healthy
  prints Formatting journal 1
}

# Gives machine 4 the disk that the command writes, and expects it to stay unchanged.
keeps_disk() {
  local before
  on 4 dd if=/dev/zero of=/dev/data bs=1M count=8 conv=fsync
  on 4 sh -ec "$1"
  before=$(on 4 head -c 8M /dev/data | cksum)
  update_fails 4 'left unchanged'
  [ "$(on 4 head -c 8M /dev/data | cksum)" = "$before" ]
}

growth() {
  local before
  before=$(runs 1 2 3)
  stratalog secure add-broker broker-4.lane.internal
  echo 'data without a file system' >"$WORK/disk-4"
  variable broker_count 4
  apply
  update_fails 4 'left unchanged'
  on 4 systemctl stop stratalog-update.timer
  keeps_disk 'mkfs.ext4 -q -L other /dev/data'
  keeps_disk 'mkfs.ext4 -q -L stratalog /dev/data; dd if=/dev/zero of=/dev/data bs=1M count=8'
  on 4 blkdiscard --force /dev/data
  truncate --size +1 cloud/deploy/releases/*
  update_fails 4 'wrong checksum'
  truncate --size -1 cloud/deploy/releases/*
  converge 1 2 3 4
  stratalog cluster rebalance --timeout 2m
  stratalog cluster drain 4 --timeout 2m
  eventually stratalog cluster maintenance-check 4
  variable broker_count 3
  apply -var 'drained_brokers=[4]'
  eventually stratalog cluster remove 4
  [ "$(runs 1 2 3)" = "$before" ]
}

failed_updates() {
  local before
  converge 1 2 3
  for id in 1 2 3; do on "$id" systemctl stop stratalog-update.timer; done
  before=$(runs 2)
  apply -var "settings={$ENCRYPTION, \"num.partitions\"=\"it's many\"}"
  update_fails 2 'settings are invalid'
  stratalog topic create single --partitions 6 --replicas 1
  apply -var "settings={$ENCRYPTION, \"ssl.truststore.location\"=\"missing.crt\"}"
  update_fails 1 'can stop safely'
  stratalog topic delete single
  update_fails 1 'did not start'
  healthy
  update_fails 2 '1 holds the lock'
  # A broker that is down tries the revision without the lock, and must return too.
  on 3 systemctl stop stratalog
  update_fails 3 'did not start'
  healthy
  apply
  converge 1 2 3
  fails prints __stratalog_lock stratalog topic list
  [ "$(runs 2)" = "$before" ]
  for id in 1 2 3; do on "$id" systemctl start stratalog-update.timer; done
}

# `serves ID FILE` checks that the broker presents the certificate in FILE.
serves() {
  [ "$(openssl s_client -connect "10.77.0.$1:9092" </dev/null | openssl x509)" = "$(openssl x509 -in "$2")" ]
}

certificates() {
  local before
  before=$(runs 1 2 3)
  stratalog secure renew
  variable topics '{ defaults = { partitions = 9, config = { "retention.ms" = 123456 } } }'
  apply
  # This change is left to the timer.
  eventually serves 2 secure/broker-2/broker.pem
  converge 1 2 3
  prints 'defaults 9 3' stratalog topic list
  prints 'retention.ms 123456' stratalog topic describe defaults
  cp secure/broker-1/broker.pem cloud/certificate
  variable tls_secret_id '"certificate"'
  variable tls_ca_pem "<<PEM"$'\n'"$(cat company/ca.crt)"$'\nPEM'
  variable files '{ "note.txt" = "hello" }'
  variable environment "{ $KMS_CREDENTIALS, "'NOTE = "a \"b\"" }'
  apply
  update_fails 2 'tls_secret_id must hold'
  [ "$(runs 1 2 3)" = "$before" ]
  # Some secret stores put the key first.
  { openssl pkey -in company/broker-1/broker.pem && openssl x509 -in company/broker-1/broker.pem; } >cloud/certificate
  converge 1 2 3
  for id in 1 2 3; do serves "$id" cloud/certificate; done
  prints hello on 1 cat /etc/stratalog/note.txt
  on 1 grep -zx 'NOTE=a "b"' "/proc/$(on 1 systemctl show --value --property MainPID stratalog)/environ"
}

restart_machine() {
  healthy
  mv cloud/deploy cloud/away
  machine crash 3
  machine boot 3
  healthy
  mv cloud/away cloud/deploy
}

gateway() {
  stratalog user create gateway --save-password cloud/password
  cp trusted.crt cloud/ca.crt
  echo 'GATEWAY_FLAGS=--brokers https://broker-1.lane.internal:9392 --tls-ca ca.crt --user gateway' \
    '--password-file password --http 0.0.0.0:8443 --https-cert certificate' >cloud/environment
  on 3 install -D -m 640 -g stratalog-gateway -t /etc/stratalog-gateway /cloud/{environment,password,ca.crt,certificate}
  on 3 systemctl enable --now /opt/stratalog/current/infra/systemd/stratalog-gateway.service
  eventually prints orders curl -fsS --noproxy '*' --config login --cacert trusted.crt https://broker-3.lane.internal:8443/v1/topics
}

by_hand() {
  mkdir cloud/by-hand
  cp "$ARCHIVE" "${ARCHIVE%/*}/SHA256SUMS" cloud/by-hand
  stratalog secure init --dir lone --broker broker-4.lane.internal >/dev/null
  cp -r lone/broker-1 cloud/by-hand
  USER_DATA="set -e; cd /cloud/by-hand
    $(awk '/^```$/ { on = 0 } on; /^```sh/ { on = ++blocks <= 2 }' "$here/../../../docs/deploy/systemd.md" |
    sed "s/^archive=.*/archive=${ARCHIVE##*/}/")" machine create 4
  eventually stratalog cluster status --profile lone/admin/profile.yaml
  machine destroy 4
}

verdict() {
  # The replaced brokers must serve everything without the third.
  eventually stratalog cluster maintenance-check 3
  on 3 systemctl stop stratalog
  prints success on 3 systemctl show --property Result stratalog
  touch stop-load
  eventually grep -q '"bulk"' history.jsonl || fails tail librdkafka.log
  stratalog secure client admin >/dev/null
  node --no-warnings "$here/verdict.ts"
}

if [ "${1:-}" = --new ]; then
  step 'the start-up script founds a cluster' founding "$ARCHIVE" --encrypted-only
  step 'systemd-analyze accepts the units' units
  step "AWS's start-up script installs the Session Manager agent once" session_manager
  step 'a second run restarts nothing' repetition
  step "the README's commands restore the cluster from its encrypted bucket" restoration
  exit
fi
step 'the start-up script founds a cluster on the older release' founding "$OLDER_ARCHIVE"
start_load
step 'a newer release rolls out with its feature level held back' trial
step 'the older release returns one broker at a time' roll_to "$OLDER_ARCHIVE"
step 'a newer release and new settings restart one broker at a time' upgrade
step 'a master key rolls out only once the KMS decrypts it' master_key
step 'replace-machines.sh gives a new machine the old disk' old_disk
step 'a new machine with an empty disk rejoins' empty_disk
if [ "${1:-}" = --long ]; then
  step 'a fourth broker refuses used disks and a damaged release, joins and leaves' growth
  step 'invalid, unsafe and failed updates stop at the first broker' failed_updates
  step 'certificates and topics change without a restart, and another CA rolls out' certificates
  step 'a crashed machine boots without its script' restart_machine
  step "the gateway's unit serves HTTPS" gateway
  step 'the commands of docs/deploy/systemd.md start a broker' by_hand
fi
step 'librdkafka and kafkajs find every acknowledged record' verdict
tail -n 1 "$WORK/step.out"
