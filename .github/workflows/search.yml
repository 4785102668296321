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
      - run: make search
        env:
          SEED: ${{ inputs.seed }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: output
          path: |
            out/search
            out/clustersim
            **/testdata/fuzz
