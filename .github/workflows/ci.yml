# Runs each stage of `tools/check --all` as a separate job.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        stage: [xen, asan, lint, current, tests]
    container:
      image: debian:12
      # The tests mount file systems and create namespaces. --init reaps the daemons that they kill.
      options: --privileged --init --shm-size 4g
    env:
      CCACHE_DIR: /ccache
    steps:
      - name: Install Git
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends git ca-certificates
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 50 # tools/dev/lint looks for recently changed files
      - uses: actions/cache@v4
        with:
          path: /ccache
          key: ccache-${{ matrix.stage }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.stage }}-
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.stage == 'current'
      - run: tools/check --strict ${{ matrix.stage }}
