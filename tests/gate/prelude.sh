# The variables and functions of the scripts in suites.py.
# shellcheck shell=bash disable=SC2034
set -euo pipefail

# shellcheck source=tools/dev/packages.sh
. tools/dev/packages.sh
# shellcheck source=tools/dev/build.sh
. tools/dev/build.sh

build=$VXS_BUILD_DIR
mkdir -p "$build/long"
size=${VXS_SIZE:-}
unset VXS_SIZE # each program has its own unit
PATH=$build/tests/bin:$PATH
export PYTHONPATH=$PWD/tests/support PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1

failed=0
trap '[ $failed = 0 ] || exit 1' EXIT
# With a trap, the shell waits for its command, so that timeout kills one that ignores the signal.
trap 'exit 143' TERM

# part [VARIABLE=VALUE...] COMMAND...: runs an independent part of a suite. If it fails, the suite
# fails, but the other parts still run.
part() {
  local start=$SECONDS result=passed
  env "$@" || result=FAILED failed=1
  echo "== $result in $((SECONDS - start)) s: $*"
}

# sized EXPRESSION COMMAND...: runs a part with VXS_SIZE set to the expression, and at least 1.
sized() { part VXS_SIZE=$((($1) < 1 ? 1 : ($1))) "${@:2}"; }

# use_old_release: exports VXS_OLD_BUILD_DIR, the result of the suite old-release.
use_old_release() {
  VXS_OLD_BUILD_DIR=$(<"$build/long/old-release")
  export VXS_OLD_BUILD_DIR
}

# keep_packages RELEASE DIRECTORY: saves the Debian packages in DIRECTORY for on_hosts.
keep_packages() {
  rm -rf "$build/long/packages-$1"
  install -D -m 644 -t "$build/long/packages-$1" "$2"/*.deb
}

# on_hosts RELEASE PROGRAM ARGUMENT...: runs a program of tests/system/host with those packages. The
# cache is private, so that --resume cannot find the snapshots of a manual run.
on_hosts() {
  "tests/system/host/$2" --debian "$1" --cache "$build/long/hosts-$1" --timeout 1800 \
    --package "$build/long/packages-$1"/vxenstored_*.deb "${@:3}"
}

# sanitize PRESET LABEL...: runs the tests that have one of the labels.
sanitize() {
  local labels=("${@:2}")
  configure "$1"
  compile "$1" "${labels[@]/%/_tests}"
  tools/dev/run-ctest --strict "build-$1" -L "^($(IFS='|' && echo "${labels[*]}"))\$" -j $(($(nproc) + 3))
}
