# The equivalent of prerequisites.hh for test scripts.
# shellcheck shell=bash

# require privilege|package NAME COMMAND...: skips the whole script unless COMMAND succeeds.
require() {
  "${@:3}" &>/dev/null && return
  echo "SKIP: missing $1: $2"
  exit 77
}
