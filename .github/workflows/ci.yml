# All checks are in .ci/run, so that they are the same on every machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # .ci/run installs Debian's packages. The tests mount file systems and create network namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - name: .ci/run
        shell: bash
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
        # The checkout belongs to the runner's user, and the container runs as root.
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run ${BASE:+--since "$BASE"}
