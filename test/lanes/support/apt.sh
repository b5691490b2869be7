# Installs Debian packages for lanes. Source this file and call `apt_tool COMMAND [PACKAGE]`.

# Installs PACKAGE, by default the command's name, if COMMAND is missing. Fails if that is not
# possible, for example without root.
apt_tool() {
  command -v "$1" >/dev/null && return
  {
    apt-get update -qq &&
      DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${2:-$1}"
  } >/dev/null
}
