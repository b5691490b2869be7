# Checks the versions of Java, Maven and Python, and installs Python packages. Source it with `root`
# set. Go checks its own version against each go.mod.

# `at_least NAME NEEDED FOUND` compares two versions, and says so if the tool is too old or missing.
at_least() {
  if printf '%s\n' "$2" "$3" | sort -CV; then return; fi
  echo "The lanes need $1 $2 or later, and found ${3:-none}." >&2
  return 1
}

pom_property() { sed -n "s/.*<$1>\(.*\)<.*/\1/p" "$root/test/lanes/support/pom.xml"; }

has_java_tools() {
  local tool
  for tool in java javac; do
    at_least "$tool" "$(pom_property maven.compiler.release)" \
      "$("$tool" --version 2>/dev/null | awk 'NR == 1 { print $2 }')" || return
  done
  at_least Maven "$(pom_property maven.minimum)" "$(mvn -B -v 2>/dev/null | grep -oP 'Apache Maven \K[\d.]+')"
}

# `install_venv DIR [pip's arguments]` makes a virtual environment. It is kept until the arguments
# or Python change.
install_venv() {
  local venv=$1 version
  shift
  # pyenv looks for .python-version from the current directory upwards.
  version=$(env -C "$root" python3 --version | cut -d' ' -f2)
  at_least Python "$(cat "$root/.python-version")" "$version" || return
  mkdir -p "${venv%/*}"
  (
    flock 9
    if [ "$(cat "$venv/installed" 2>/dev/null)" = "$version $*" ]; then exit 0; fi
    env -C "$root" python3 -m venv --clear "$venv" && "$venv/bin/pip" install --quiet "$@" &&
      echo "$version $*" >"$venv/installed"
  ) 9>"$venv.lock"
}
export -f at_least install_venv
