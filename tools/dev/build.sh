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

# The memory that one compilation may need, in MiB.
job_memory=1792

# compile PRESET [TARGET...]: runs one compiler for each CPU, as far as the memory allows, unless
# CMAKE_BUILD_PARALLEL_LEVEL is set.
compile() {
  local memory limit jobs
  memory=$(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE)))
  limit=$(grep -sx '[0-9]*' /sys/fs/cgroup/memory.max) || limit=$memory # of a container
  jobs=$(((limit < memory ? limit : memory) / 2 ** 20 / job_memory))
  jobs=$((jobs < 1 ? 1 : jobs < $(nproc) ? jobs : $(nproc)))
  cmake --build --preset "$1" --parallel "${CMAKE_BUILD_PARALLEL_LEVEL:-$jobs}" ${2:+--target "${@:2}"}
}

# compile_within_memory PRESET [TARGET...]: like compile, but fails if any process of the build
# needed more than job_memory. Python replaces the subshell, and so inherits its children's usage.
compile_within_memory() (
  compile "$@" && exec python3 - $job_memory <<'END'
import resource, sys
peak = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024
print(f"The largest compilation needed {peak} MiB, and the limit is {sys.argv[1]} MiB.")
if peak > int(sys.argv[1]):
    sys.exit("hint: divide the library or test program that has grown")
END
)

elapsed() { printf '%d:%02d' $((SECONDS / 60)) $((SECONDS % 60)); }

# show_progress: reads lines that may start with "[N%]", as make prints them. On a terminal, updates
# one status line at least once a second. Otherwise, prints a line for every 10%.
show_progress() {
  local line percent=0 reported=0 status
  # A status above 128 means that read timed out.
  while IFS= read -r -t 1 line || [ $? -gt 128 ]; do
    if [[ $line =~ ^\[\ *([0-9]+)%\] ]]; then percent=${BASH_REMATCH[1]}; fi
    printf -v status '%3d%%, %s elapsed' "$percent" "$(elapsed)"
    if [ -t 1 ]; then
      printf '\r%-40s' "$status"
    elif ((percent / 10 != reported / 10)); then
      echo "$status"
      reported=$percent
    fi
  done
  if [ -t 1 ]; then echo; fi
}
