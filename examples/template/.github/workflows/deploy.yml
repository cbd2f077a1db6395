# Deploys each commit on `main`. It needs the repository variable CLOUDFLARE_ACCOUNT_ID and the secret
# CLOUDFLARE_API_TOKEN, made from Cloudflare's template "Edit Cloudflare Workers". Without the variable it is skipped.
name: Deploy

on:
  push:
    branches: [main]

permissions:
  contents: read

# Two deployments at once could end with the older one.
concurrency: deploy

jobs:
  deploy:
    if: vars.CLOUDFLARE_ACCOUNT_ID != ''
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 24
          cache: npm
      - run: npm ci
      - run: npx halo-cache doctor --offline
      # Only this step has the token, so that the install scripts of dependencies do not receive it.
      - run: npx wrangler deploy
        env:
          CLOUDFLARE_ACCOUNT_ID: ${{ vars.CLOUDFLARE_ACCOUNT_ID }}
          CLOUDFLARE_API_TOKEN: ${{ secrets.CLOUDFLARE_API_TOKEN }}
