name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90 # The first run fills the caches.
    container:
      image: golang:1.26.8-bookworm # A simulated run repeats only on one release of Go.
      options: --init --privileged --shm-size 8g # The tests create namespaces and mount file systems.
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The releases are built from the history.
      - uses: ./.github/actions/machine
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: output
          path: |
            out/ci
            out/clustersim
