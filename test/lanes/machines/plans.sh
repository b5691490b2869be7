#!/usr/bin/env bash
# Checks the refusals of terraform/common against a real state, without machines.
# shellcheck source=test/lanes/machines/steps.sh
source "$(dirname "$0")/steps.sh"
mkdir "$WORK/plans" && cd "$WORK/plans" || exit 1
release=stratalog-1-linux-x64.tar.gz

refused() { prints "$1" fails terraform plan -no-color "${@:2}"; }

first_apply() {
  echo archive >"$release"
  sha256sum "$release" >SHA256SUMS
  configure "$release"
  fails apply -var machine_command=false -var region=wrong
  apply
  terraform plan -no-color -detailed-exitcode
  fails grep -e 'PRIVATE KEY' -e "$(cat secure/broker-1/cluster.key)" terraform.tfstate
}

bad_input() {
  refused 'one or two brokers' -var broker_count=2
  refused 'three distinct zones' -var 'zones=["a","b"]'
  refused 'whole internet' -var 'client_cidrs=["0.0.0.0/0"]'
  refused 'no complete folder for broker-4.lane.internal\.' -var broker_count=4
  refused 'secure init --dir none --broker broker-1' -var secure_dir=none
  refused 'module sets node.id.*stored in the state' -var 'settings={"node.id"=1,"ssl.key.password"="x"}'
  refused 'its own client-ca.crt, update.password,' -var 'files={"client-ca.crt"="x","update.password"="x","a.txt"="x"}'
  echo damaged >"damaged-$release"
  refused 'does not match the SHA256SUMS' -var "release=damaged-$release"
}

master_keys() {
  local keys=(-var 'kms_key_ids=["key/1"]') named=(-var 'settings={"encryption.key.file"="master.keys"}')
  refused 'Broker 1, 2, 3 would not use kms_key_ids' "${keys[@]}"
  printf '%s\n' '# aws-kms://key/3' 'aws-kms://key/1?endpoint=https://kms AAAA' 'aws-kms://key/12 AAAA' |
    tee secure/broker-{1,2}/master.keys
  refused 'Broker 3 would not use.*need aws-kms://key/12 to start' "${keys[@]}" "${named[@]}"
  cp secure/broker-{1,3}/master.keys
  terraform plan "${named[@]}" -var 'kms_key_ids=["key/1","key/12"]'
  # The permissions may also come from outside the module.
  terraform plan "${named[@]}"
  rm secure/broker-*/master.keys
}

mirrors() {
  local setting=(-var 'settings={"store.mirrors"="a=gs://a, b=s3://b?region=r"}')
  prints 'mirrors += .*a += "gs://a".*b += "s3://b\?region=r"' terraform plan -no-color "${setting[@]}"
  refused 'either mirrors or the setting' "${setting[@]}" -var 'mirrors={c="gs://c"}'
}

bad_changes() {
  refused 'Changing region would replace' -var region=there
  secure_init --dir other
  refused 'keys of another cluster' -var secure_dir=other
  stratalog secure add-broker broker-4.lane.internal
  variable broker_count 4
  variable disk_size_gb 300
  variable topics '{ orders = { partitions = 12 } }'
  terraform plan -out saved
  apply saved
  refused 'cannot be reduced: orders has 12\.' -var 'topics={orders={partitions=11}}'
  refused 'disk_size_gb to 300 or more' -var disk_size_gb=256
  terraform plan -var disk_size_gb=256 -replace=module.common.module.previous_disk_size.terraform_data.recorded
  refused 'could replace all brokers' -replace=terraform_data.subnet
  variable broker_count 3
  refused 'deletes the disk of broker 4\.'
  apply -var 'drained_brokers=[4]'
  terraform plan -no-color -detailed-exitcode
}

destruction() {
  prints 'This would delete all data' fails apply -destroy
  prints 'broker\["1"\].*broker\["2"\].*broker\["3"\]' terraform state list
  refused 'cannot be reduced' -var 'topics={orders={partitions=1}}'
  apply -var 'confirm_destroy=delete all data of lane'
  apply -destroy
}

step 'a half-done apply is finished, a second changes nothing, and the state has no keys' first_apply
step 'the plan refuses bad input' bad_input
step 'the plan refuses KMS keys that differ from the key file' master_keys
step 'gateways get the mirrors of the settings too' mirrors
step 'the plan refuses changes that lose data' bad_changes
step 'destroy needs the confirmation' destruction
