# Runs the tests that the gate leaves out, because they need root or install whole frameworks.
name: Integration

on:
  schedule:
    - cron: "41 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  container:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      # The base of the image is Debian, whose keys Ubuntu does not install by default.
      - run: sudo apt-get update && sudo apt-get install --yes buildah debian-archive-keyring mmdebstrap runc
      - run: npm ci
      - run: sudo env "PATH=$PATH" npm run test:container

  frameworks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: sudo apt-get update && sudo apt-get install --yes python3-django
      - run: npm ci
      - run: npm run test:frameworks
