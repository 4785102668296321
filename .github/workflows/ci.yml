name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "stages=$(.ci/run --list | jq -cnR '[inputs]')" >>"$GITHUB_OUTPUT"
  stage:
    name: ${{ matrix.stage }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45 # The first run fills the caches.
    container:
      image: golang:1.26.8-bookworm # A simulated run repeats only on one release of Go.
      options: --init --privileged --shm-size 8g # The tests create namespaces and mount file systems.
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The releases are built from the history.
      - uses: ./.github/actions/machine
        with:
          cache: ${{ matrix.stage }}
      - run: .ci/run ${{ matrix.stage }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.stage }}
          path: |
            out/ci
            out/clustersim
  gate: # A branch can require this job, whatever the stages are.
    needs: stage
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - run: test '${{ needs.stage.result }}' = success
