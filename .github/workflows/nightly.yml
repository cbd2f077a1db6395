# Compares the simulated benchmarks with their recorded results, and follows the guides with the newest packages on npm.
# That includes the installation from git. It also checks the mutation tool, whose packages the gate does not install.
name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  bench:
    name: bench ${{ matrix.command }}
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        command: [world, transactions, trickle, autopilot, hits, site]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - name: Compare with the recorded results
        env:
          COMMAND: ${{ matrix.command }}
        run: npm run bench -- "$COMMAND" --check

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

  # Waits in real time until workerd would have evicted the object.
  long-collection:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - run: npm run test:integration -- test/cluster/long-collection.test.ts
        env:
          TEST_EFFORT: "2"

  # Checks the tool's types, and runs its own tests. It does not measure the tests of the product.
  mutation-tool:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - run: npm ci --prefix test/mutation
      - run: npm test --prefix test/mutation
