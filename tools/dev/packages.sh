# Lists of the Debian packages that the project needs. Sourced by quickstart, check and other
# scripts.
# shellcheck shell=bash disable=SC2034

# Some package names contain a version number that depends on the Debian release.
case $(. /etc/os-release && echo "${VERSION_ID:-}") in
  13*) clang=19 xen=4.20 ;;
  *) clang=16 xen=4.17 ;; # Debian 12
esac

# For building and for tools/quickstart.
build_packages=(
  g++ cmake ninja-build ccache pkg-config git
  libgit2-dev libprotobuf-dev protobuf-compiler libevent-dev libcli11-dev libtomlplusplus-dev
  libpcre2-dev libmbedtls-dev libspdlog-dev libfmt-dev libexpected-dev nlohmann-json3-dev libssl-dev zlib1g-dev
  libseccomp-dev libxen-dev libgtest-dev libgmock-dev libbenchmark-dev librapidcheck-dev
  xenstore-utils python3 python3-pyxs)

# For tools/check: the stock daemons for comparison, manual page checks, packet traces, shell
# completion and a file system that can be made to hang.
check_packages=("xen-utils-$xen" e2fsprogs mold mandoc tshark fish zsh python3-jsonschema curl
  bindfs)

# For the sanitizers, the fuzzers, tools/dev/lint and the instruction counts.
analysis_packages=(
  "clang-$clang" "clang-tidy-$clang" "clang-format-$clang" "libclang-rt-$clang-dev"
  "lld-$clang" "llvm-$clang" valgrind shellcheck flake8)

# For replication/ and its tests with real etcd servers. Without these, vxenstored-replicate is not
# built.
replication_packages=(libgrpc++-dev protobuf-compiler-grpc etcd-server etcd-client openssl)

# For the web UI tests: a browser and its driver. Node.js builds from other sources include npm.
web_packages=(chromium fonts-dejavu-core)
command -v npm >/dev/null || web_packages+=(nodejs npm)

# For tests/system/xen: the emulator and the contents of the emulated system.
xen_packages=(qemu-system-x86 lz4 zstd binutils gcc libc6-dev libxen-dev bash util-linux mount)

# For tests/system/host: the emulator and the tools that build its image.
host_packages=(qemu-system-x86 qemu-utils mmdebstrap e2fsprogs cpio lz4 zstd xz-utils)

# For cross-compiling for arm64, and for `tests/system/xen/run --arch arm64`.
arm64_packages=(g++-aarch64-linux-gnu qemu-user mmdebstrap)
arm64_xen_packages=("${arm64_packages[@]}" binutils qemu-system-arm device-tree-compiler)

# For `tools/package deb`.
package_packages=(build-essential dpkg-dev debhelper po-debconf gettext lintian)

# For `tools/package rpm`.
rpm_packages=(rpm dpkg-dev)

# For `tests/long release`.
release_packages=(cpio esbuild faketime)

# missing_packages PACKAGE...: prints the packages that are not installed, one per line.
missing_packages() {
  local package
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)" = installed ] ||
      echo "$package"
  done
}

# install_missing PACKAGE...: installs the missing packages with apt. Needs root or sudo only if a
# package is missing.
install_missing() {
  local missing as_root=()
  mapfile -t missing < <(missing_packages "$@")
  [ ${#missing[@]} -gt 0 ] || return 0
  echo "Installing: ${missing[*]}"
  [ "$(id -u)" -eq 0 ] || as_root=(sudo)
  "${as_root[@]}" apt-get update -q || return
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -q -y --no-install-recommends "${missing[@]}"
}
