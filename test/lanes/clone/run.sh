#!/usr/bin/env bash
# Runs every README example in a clean clone after `npm ci`. It needs the npm registry.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
[ -f src/main.ts ] || exit 77
STRATALOG_README=full exec npx vitest run test/readme.test.ts
