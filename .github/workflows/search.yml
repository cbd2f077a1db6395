# Searches fresh seeds with both simulators, because the gate always runs the same ones. Each search starts at a random
# seed, and prints the command that replays a failure. The job `verdict` decides whether the night has failed, by the
# rules in test/README.md, "The nightly search".
name: Search

on:
  schedule:
    - cron: "53 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CORE_RUNS: 5000
  DEPLOYMENT_RUNS: 1000

jobs:
  search:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: core, script: sim, runs: CORE_RUNS }
          - { name: deployment, script: "sim:deployment", runs: DEPLOYMENT_RUNS }
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - name: Search
        # This is below the job's limit, so that a search that hangs fails, and its log is still uploaded.
        timeout-minutes: 110
        # Naming the shell turns on `pipefail`, so that `tee` does not hide a failure.
        shell: bash
        env:
          SCRIPT: ${{ matrix.script }}
          RUNS: ${{ env[matrix.runs] }}
          NAME: ${{ matrix.name }}
        # Status 1 is left to the verdict. It means that a seed has failed, or, without a result file, a crash.
        run: |
          npm run "$SCRIPT" -- --runs "$RUNS" --jobs "$(nproc)" --json "$NAME.json" 2>&1 | tee "$NAME.log" || [ $? -eq 1 ]
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: simulation-${{ matrix.name }}
          path: |
            ${{ matrix.name }}.json
            ${{ matrix.name }}.log
          # A job that is run again replaces its results.
          overwrite: true

  verdict:
    needs: search
    # A job that has timed out counts as cancelled, and must still fail the night.
    if: always()
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - uses: actions/download-artifact@v8
        # The verdict names a missing file, and still lists the seeds of the other search.
        continue-on-error: true
        with:
          pattern: simulation-*
          merge-multiple: true
          path: results
      - name: Judge the results
        shell: bash
        run: node test/search/main.ts results "$CORE_RUNS" "$DEPLOYMENT_RUNS" | tee -a "$GITHUB_STEP_SUMMARY"
