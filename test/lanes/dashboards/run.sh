#!/usr/bin/env bash
# Checks the dashboards against the types and units that Grafana publishes for the version in the
# compose file. Planted typos prove that the checks can fail. Needs the npm registry on the first run.
# shellcheck source=/dev/null disable=SC2154,SC2317
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
export PATH="$root/node_modules/.bin:$PATH"
version=$(sed -n 's|^ *image: grafana/grafana:||p' "$root/infra/docker/compose.yaml")
GRAFANA=$CACHE/$version
cd "$WORK"

# The packages are only read. None of their code runs.
install_packages() {
  local name
  for name in schema data; do
    npm pack --silent "@grafana/$name@$version" >/dev/null && mkdir -p "packages/$name" &&
      tar -xzf "grafana-$name-$version.tgz" -C "packages/$name" --strip-components=1 || return
  done
  mv packages "$GRAFANA"
}
if ! { [ -d "$GRAFANA" ] || install_packages; }; then
  skip dashboards "cannot download Grafana's packages"
  lane_end
fi

# Makes each file a TypeScript literal, so that the compiler reports unknown and invalid fields.
has_valid_fields() {
  local file raw=$GRAFANA/schema/dist/types/raw
  cat >dashboards.ts <<TYPES
import type { Dashboard, Panel } from '$raw/dashboard/x/dashboard_types.gen'
import type { DataQuery } from '$raw/../common/common.gen'
// JSON holds an enum's value, and Grafana fills omitted fields with defaults.
type Json<T> = T extends string ? \`\${T}\` : T extends object ? { [K in keyof T]?: Json<T[K]> } : T
// The schema leaves a panel's type and queries to plugins. These are the ones in use.
type Query = DataQuery & { expr: string; legendFormat?: string; instant?: boolean }
type OurPanel = Json<Omit<Panel, 'type' | 'targets'>> & { type: 'stat' | 'timeseries'; targets: Query[] }
type OurDashboard = Json<Omit<Dashboard, 'panels'>> & { schemaVersion: number; panels: OurPanel[] }
TYPES
  for file in "$@"; do echo "void ($(cat "$file") satisfies OurDashboard)"; done >>dashboards.ts
  tsc --noEmit --strict --skipLibCheck --lib es2022 dashboards.ts
}

has_known_units() {
  local unit
  for unit in $(grep -hoP '"unit": \K"[^"]*"' "$@" | sort -u); do
    grep -qF "id: $unit" "$GRAFANA/data/dist/esm/valueFormats/categories.mjs" ||
      { echo "Grafana has no unit $unit." && return 1; }
  done
}

# `finds CHECK TEXT TYPO` expects the check to fail and to name the typo.
finds() {
  sed "s/\"$2\"/\"$3\"/" "$root/infra/monitoring/dashboards/cluster.json" >planted.json
  ! "$1" planted.json >errors && grep "$3" errors
}

export root GRAFANA
export -f has_valid_fields has_known_units finds
step() { check "$1" bash -euc '"$@"' step "${@:2}"; }
step "all fields fit Grafana's schema" has_valid_fields "$root"/infra/monitoring/dashboards/*.json
step 'Grafana knows all units' has_known_units "$root"/infra/monitoring/dashboards/*.json
step 'a misspelled field is found' finds has_valid_fields fixedColor fixedColour
step 'an invalid value is found' finds has_valid_fields absolute absolut
step 'an unknown unit is found' finds has_known_units Bps Bpss
lane_end
