# Installs Debian packages for lanes. Source this file and call `apt_tool COMMAND [PACKAGE]`.

# Installs PACKAGE, by default the command's name, if COMMAND is missing. Fails if that is not
# possible, for example without root or a sudo that needs no password.
apt_tool() {
  command -v "$1" >/dev/null && return
  local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -qq)
  if [ "$(id -u)" != 0 ]; then apt=(sudo -n "${apt[@]}"); fi
  { "${apt[@]}" update && "${apt[@]}" install -y --no-install-recommends "${2:-$1}"; } >/dev/null
}
export -f apt_tool
