# The equivalent of prerequisites.hh for test scripts.
# shellcheck shell=bash

# require privilege|package NAME COMMAND...: skips the whole script unless COMMAND succeeds.
require() {
  "${@:3}" &>/dev/null && return
  echo "SKIP: missing $1: $2"
  exit 77
}

# require_packageable SOURCE_DIR BUILD_DIR: skips the script unless `tools/package --built` can work.
require_packageable() {
  require package 'ninja-build (configure with -G Ninja)' test -e "$2/build.ninja"
  require package 'git (and a Git checkout of the source)' git -C "$1" rev-parse HEAD
}
