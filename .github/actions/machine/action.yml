name: Prepare the machine
description: Adds to a Debian container with Go what .ci/run and .ci/search expect, and restores their caches.
inputs:
  cache:
    description: The name of the job's own cache
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        apt-get install -qq -y --no-install-recommends bzip2 maven openjdk-17-jdk-headless python3 python3-pip python3-venv
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/castor-interop
          ~/.cache/go-build
          ~/.m2
          /go/pkg/mod
        key: ${{ inputs.cache }}-${{ hashFiles('go.sum', 'scripts/releases', 'tests/lib/builds.py') }}
        restore-keys: ${{ inputs.cache }}-
