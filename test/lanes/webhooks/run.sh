#!/usr/bin/env bash
# Tests the webhook endpoints with the senders' own code. The libraries of Stripe, GitHub, Standard
# Webhooks and Svix sign, Slack's and Shopify's verify what the tests sign, and all of GitHub's
# example payloads must arrive unchanged. Needs the npm registry on the first run.
# shellcheck source=/dev/null disable=SC2154
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../lane.sh"
export PATH="$root/node_modules/.bin:$PATH"

packages=(stripe@23.4.0 svix@2.11.2 @slack/bolt@5.2.1 @shopify/shopify-api@15.2.0
  @octokit/webhooks-methods@6.0.0 @octokit/webhooks-examples@7.6.1)
install() {
  npm install --silent --ignore-scripts --no-audit --no-fund --prefix "$CACHE" "${packages[@]}" &&
    echo "${packages[*]}" >"$CACHE/installed"
}
if ! { [ "$(cat "$CACHE/installed" 2>/dev/null)" = "${packages[*]}" ] || install; }; then
  skip webhooks "cannot install the senders' packages"
  lane_end
fi

HOOK_SECRET=whsec_$(openssl rand -base64 24)
export HOOK_SECRET
echo 'endpoints:' >"$WORK/endpoints.yaml"
for kind in github stripe shopify slack standard; do
  echo "  $kind: { kind: $kind, topic: $kind, secret: { env: HOOK_SECRET } }" >>"$WORK/endpoints.yaml"
done
lane_start --set "http.endpoints.file=$WORK/endpoints.yaml"
check_program senders node "$lane_dir/senders.ts" "$CACHE" \
  "http://$(sed -n 's/^ready .*http=\([^ ]*\).*/\1/p' "$WORK/broker1.out")"
lane_end
