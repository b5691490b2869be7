# Installs pinned programs from conda-forge into a cache that all lanes share. Source it after
# lane.sh. Each function returns 1 if the installation fails, so that the lane can skip.
#
#   conda_tool NAME=VERSION [micromamba's flags]   adds the package's programs to PATH
#   terraform_tools [PROVIDER...]                  installs terraform, and aws, azurerm, google or http
#   terraform_copy                                 copies terraform/ to $WORK/terraform
#   terraform_inputs DIR NAME [BROKERS]            writes a secure folder and a release to DIR
TOOLS=$(dirname "$CACHE")/tools
TERRAFORM_VERSION=${TERRAFORM_VERSION:-1.15.5}
declare -A provider_versions=([aws]=6.46.0 [azurerm]=4.74.0 [google]=7.33.0 [http]=3.6.0)

# Sets TOOL_PREFIX to the package's directory.
conda_tool() {
  TOOL_PREFIX=$TOOLS/${1/=/-}
  mkdir -p "$TOOLS"
  (
    flock 9
    if [ -f "$TOOL_PREFIX/installed" ]; then exit 0; fi
    rm -rf "$TOOL_PREFIX"
    micromamba create --yes --quiet --prefix "$TOOL_PREFIX" --override-channels \
      --channel conda-forge "$@" >&2 && touch "$TOOL_PREFIX/installed"
  ) 9>"$TOOL_PREFIX.lock" || return 1
  PATH=$TOOL_PREFIX/bin:$PATH
}

# Afterwards `terraform init` takes providers from the cache only and makes no network request.
# Terraform gets a proxy that cannot exist, so a provider that lacks its mock reaches no cloud.
terraform_tools() {
  local name mirrors=''
  for name in "$@"; do
    conda_tool "terraform-provider-$name=${provider_versions[$name]}" --no-deps || return 1
    mirrors+="filesystem_mirror { path = \"$TOOL_PREFIX/plugins\" }"$'\n'
  done
  conda_tool "terraform=$TERRAFORM_VERSION" || return 1
  mkdir -p "$WORK/offline"
  printf '#!/bin/sh\nHTTPS_PROXY=http://127.0.0.1:0 NO_PROXY=localhost exec "%s" "$@"\n' \
    "$TOOL_PREFIX/bin/terraform" >"$WORK/offline/terraform"
  chmod +x "$WORK/offline/terraform"
  PATH=$WORK/offline:$PATH
  printf 'provider_installation {\n%s}\n' "$mirrors" >"$WORK/terraformrc"
  export TF_CLI_CONFIG_FILE=$WORK/terraformrc CHECKPOINT_DISABLE=1 TF_IN_AUTOMATION=1 TF_INPUT=0 \
    AWS_EC2_METADATA_DISABLED=true
}

# Terraform writes lock files and state next to a module, so lanes work on a copy.
terraform_copy() {
  cp -r "$root/terraform" "$WORK/terraform"
  ln -s "$root/infra" "$WORK/infra"
}

# Writes a module's local inputs for the cluster NAME: DIR/secure and a stand-in for the release.
terraform_inputs() {
  local dir=$1 name=$2 archive=stratalog-0.0.0-linux-x64.tar.gz
  "$root/bin/stratalog" secure init --dir "$dir/secure" \
    --broker "$(seq -s , -f "broker-%g.$name.internal" "${3:-3}")" >/dev/null
  (cd "$dir" && echo release >"$archive" && sha256sum "$archive" >SHA256SUMS)
}
