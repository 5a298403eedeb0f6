# All checks are in .ci/run, so that they are the same on every machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # A weekly run gives the simulators new seeds, which could otherwise fail an innocent commit.
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        part: [unit, models, e2e-1, e2e-2]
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
        if: matrix.part != 'models'
      - name: .ci/run
        shell: bash
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
          PART: ${{ matrix.part }}
          FIRST_SEED: ${{ github.event_name == 'schedule' && format('{0}000', github.run_number) || '1' }}
        # The checkout belongs to the runner's user, and the container runs as root.
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run --part "$PART" ${BASE:+--since "$BASE"}
