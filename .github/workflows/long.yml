# Runs tests/long: `soak` every night, and `platform` and `perf` every week.
name: Long tests

on:
  schedule:
    - cron: '17 1 * * *'
    - cron: '17 7 * * 6'
  workflow_dispatch:
    inputs:
      tests:
        description: Groups or tests, separated by spaces
        required: true
        default: soak platform perf

permissions:
  contents: read

jobs:
  # A hosted runner allows six hours and guarantees 14 GB of disk space. The soak group therefore
  # has a time budget, and each platform test has a job of its own.
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.plan.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - id: plan
        shell: bash
        env:
          TESTS: ${{ inputs.tests || (github.event.schedule == '17 7 * * 6' && 'platform perf') || 'soak' }}
        run: |
          for name in $TESTS; do
            case $name in
              soak | perf) echo "$name" ;;
              *) tests/long --list "$name" ;;
            esac
          done | jq -Rnr '"jobs=\([inputs] | unique)"' >>"$GITHUB_OUTPUT"

  long:
    name: ${{ matrix.name }}
    needs: plan
    runs-on: ubuntu-latest
    timeout-minutes: 355
    strategy:
      fail-fast: false
      max-parallel: 8 # leaves runners for CI
      matrix:
        name: ${{ fromJSON(needs.plan.outputs.jobs) }}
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
          fetch-depth: 0 # the suite `old-release` builds an earlier release
      - uses: actions/cache/restore@v4 # saved by ci.yml
        with:
          path: /ccache
          key: ccache-tests-${{ github.sha }}
          restore-keys: ccache-tests-
      - name: Build
        timeout-minutes: 45
        run: tests/long build
      - name: Test
        timeout-minutes: 300
        run: tests/long ${{ matrix.name }} ${{ matrix.name == 'soak' && '--minutes 180' || '' }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.name }}
          retention-days: 30
          path: |
            build/long/*.log
            build/under_load.*
            build-fuzz/findings
