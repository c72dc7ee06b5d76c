# Functions for cross-compiling for arm64. Sourced by arm64 and by the harness in tests/system/xen.
# shellcheck shell=bash disable=SC2031  # ShellCheck misreads the subshells that source os-release

# shellcheck source=tools/dev/packages.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../../tools/dev/packages.sh"
release=$(. /etc/os-release && echo "$VERSION_CODENAME")

# unpack_arm64 DIRECTORY PACKAGE...: unpacks Debian's arm64 packages and their dependencies into an
# empty directory, without running their maintainer scripts.
unpack_arm64() {
  local directory=$1 link
  shift
  mmdebstrap --variant=extract --architectures=arm64 --include="$*" "$release" "$directory" ||
    return
  # Make absolute symbolic links relative, so that they do not point to the host's files.
  find "$directory" -lname '/*' -print0 | while read -r -d '' link; do
    ln -sfnr "$directory$(readlink "$link")" "$link"
  done
  [ -e "$directory/lib" ] || ln -s usr/lib "$directory/lib"
}

# build_arm64 SOURCE_DIR BUILD_DIR: configures the build and builds the daemon and vxs. Exports the
# variables that later runs of ninja and qemu-aarch64 need.
build_arm64() {
  local libraries=${XDG_CACHE_HOME:-$HOME/.cache}/vxenstored-debian/$release-arm64 packages
  install_missing "${build_packages[@]}" "${arm64_packages[@]}"
  mapfile -t packages < <(printf '%s\n' "${build_packages[@]}" | grep -e '-dev$')
  if [ "$(cat "$libraries/complete" 2>/dev/null)" != "${packages[*]}" ]; then
    rm -rf "$libraries"
    mkdir -p "$libraries"
    unpack_arm64 "$libraries" "${packages[@]}"
    echo "${packages[*]}" >"$libraries/complete"
  fi

  export QEMU_LD_PREFIX=$libraries PKG_CONFIG_SYSROOT_DIR=$libraries
  export PKG_CONFIG_LIBDIR=$libraries/usr/lib/aarch64-linux-gnu/pkgconfig:$libraries/usr/share/pkgconfig
  cmake -S "$1" -B "$2" --preset release -DCMAKE_COMPILE_WARNING_AS_ERROR=OFF \
    -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 \
    -DCMAKE_C_COMPILER=aarch64-linux-gnu-gcc -DCMAKE_CXX_COMPILER=aarch64-linux-gnu-g++ \
    -DCMAKE_SYSROOT="$libraries" -DCMAKE_FIND_ROOT_PATH_MODE_{LIBRARY,INCLUDE,PACKAGE}=ONLY \
    -DCMAKE_FIND_ROOT_PATH_MODE_PROGRAM=NEVER -DCMAKE_CROSSCOMPILING_EMULATOR=qemu-aarch64
  ninja -C "$2" -j "$(nproc)" vxenstored vxs
}
