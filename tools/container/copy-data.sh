#!/bin/sh
# Copies a cluster's settings and values, with lifetimes, tags and metadata: from a container to Cloudflare, or back.
# Keys that exist there stay as they are. The arguments are the file with the other cluster's settings, and the command
# that deploys it. That command must restart the objects, or the import meets their old settings:
#
#   export FROM_URL=... FROM_TOKEN=... TO_URL=... TO_TOKEN=...
#   tools/container/copy-data.sh wrangler.toml npx wrangler deploy --durable-objects-code-update-mode immediate
#   tools/container/copy-data.sh tools/container/halo.env docker compose -f tools/container/compose.yaml up --wait halo
set -eu
: "${FROM_URL:?}" "${FROM_TOKEN:?}" "${TO_URL:?}" "${TO_TOKEN:?}" "${2:?expected a file of settings, and a command}"
settings=$1
shift
# --no: only an installed version runs with both tokens; npx downloads none.
halo=$(command -v halo-cache || echo "npx --no -- halo-cache")
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT

HALO_URL=$FROM_URL HALO_TOKEN=$FROM_TOKEN $halo export "$directory/data.ndjson"
# Settings come first, because their limits and quotas apply to the import.
$halo import "$directory/data.ndjson" --settings "$settings"
"$@"
HALO_URL=$TO_URL HALO_TOKEN=$TO_TOKEN $halo import "$directory/data.ndjson" --include-evictable
