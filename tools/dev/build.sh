# Configures and builds the project for tools/quickstart and tools/check, which source this file.
# The functions expect the root of the source tree as the working directory.
# shellcheck shell=bash

# require_version PROGRAM VERSION MINIMUM HINT: accepts an empty VERSION, which is unknown.
require_version() {
  printf '%s\n' "$3" "${2:-$3}" | sort --version-sort --check=quiet && return 0
  printf 'cannot build with %s %s: version %s or later is required\n' "$1" "$2" "$3"
  echo "hint: $4, or see docs/how-to/container.md"
  return 1
}

require_toolchain() {
  local cxx name=g++ minimum=12 status=0
  read -ra cxx <<<"${CXX:-c++}"
  [[ $("${cxx[@]}" --version) != *clang* ]] || name=clang minimum=16
  require_version $name "$("${cxx[@]}" -dumpversion)" $minimum \
    'set CXX to a newer compiler' || status=1
  require_version CMake "$(cmake --version | sed -n 's/^cmake.* version //p')" 3.25 \
    'put a newer cmake first in PATH' || status=1
  return $status
}

# require_programs: reports missing or outdated programs, and then fails. CMake does the same for
# the libraries, so neither has to come from a package.
require_programs() {
  local entry missing=() compiler=${CXX:-c++}
  for entry in "${compiler%% *}:g++" cmake:cmake git:git python3:python3 xenstore-ls:xenstore-utils; do
    command -v "${entry%:*}" >/dev/null || missing+=("${entry%:*} (Debian package: ${entry#*:})")
  done
  command -v ninja make >/dev/null || missing+=('ninja or make (Debian package: ninja-build)')
  if [ ${#missing[@]} -eq 0 ]; then
    require_toolchain
    return
  fi
  echo 'cannot find these programs:'
  printf '  %s\n' "${missing[@]}"
  return 1
} >&2

# configure PRESET [OPTION...]: keeps the generator of an earlier `cmake -B build`, because CMake
# cannot change it.
configure() {
  local directory=build-$1 generator=Ninja
  [ "$1" != release ] || directory=build
  if ! command -v ninja >/dev/null ||
    grep -qsx 'CMAKE_GENERATOR:INTERNAL=Unix Makefiles' "$directory/CMakeCache.txt"; then
    generator='Unix Makefiles'
  fi
  cmake --preset "$@" -G "$generator" --log-level WARNING
}

# compile PRESET [TARGET...]: runs one compiler for each CPU and each 2 GiB of memory, unless
# CMAKE_BUILD_PARALLEL_LEVEL is set.
compile() {
  local memory limit jobs
  memory=$(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE)))
  limit=$(grep -sx '[0-9]*' /sys/fs/cgroup/memory.max) || limit=$memory # of a container
  jobs=$((((limit < memory ? limit : memory) + 2 ** 29) / 2 ** 31))
  jobs=$((jobs < 1 ? 1 : jobs < $(nproc) ? jobs : $(nproc)))
  cmake --build --preset "$1" --parallel "${CMAKE_BUILD_PARALLEL_LEVEL:-$jobs}" ${2:+--target "${@:2}"}
}
