# Searches fresh seeds with both simulators, because the gate always runs the same ones. Each search starts at a random
# seed, and prints the command that replays a failure. Some seeds still fail (see test/README.md), so the search has its
# own workflow, where it cannot hide a failure of nightly.yml.
name: Search

on:
  schedule:
    - cron: "53 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: shard, script: sim, runs: 5000 }
          - { name: deployment, script: "sim:deployment", runs: 1000 }
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - name: Search
        # Naming the shell turns on `pipefail`, so that `tee` does not hide a failure.
        shell: bash
        env:
          SCRIPT: ${{ matrix.script }}
          RUNS: ${{ matrix.runs }}
        run: npm run "$SCRIPT" -- --runs "$RUNS" --jobs "$(nproc)" --json search.json 2>&1 | tee search.log
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: simulation-${{ matrix.name }}
          path: |
            search.json
            search.log
