name: search
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier run, to repeat its draws
        required: false
permissions:
  contents: read
jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: golang:1.26.8-bookworm # A simulated run repeats only on one release of Go.
      options: --init --privileged --shm-size 8g # The tests create namespaces and mount file systems.
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The releases are built from the history.
      - uses: ./.github/actions/machine
        with:
          cache: search
      - uses: actions/cache/restore@v4
        with:
          path: out/search/history.tsv
          key: history-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: history-
      - run: make search MINUTES=330
        env:
          SEED: ${{ inputs.seed }}
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: out/search/history.tsv
          key: history-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: output
          path: |
            out/search
            out/clustersim
            **/testdata/fuzz
