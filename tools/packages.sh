# The Debian packages that the project needs; sourced by quickstart, check and other scripts.
# shellcheck shell=bash disable=SC2034

# Some names hold a version, which is another one in each release of Debian.
case $(. /etc/os-release && echo "${VERSION_ID:-}") in
  13*) clang=19 xen=4.20 ;;
  *) clang=16 xen=4.17 ;; # Debian 12
esac

# To build it, and to play the quickstart.
build_packages=(
  g++ cmake ninja-build ccache pkg-config git
  libgit2-dev libprotobuf-dev protobuf-compiler libevent-dev libcli11-dev libtomlplusplus-dev
  libpcre2-dev libmbedtls-dev libspdlog-dev libfmt-dev libexpected-dev nlohmann-json3-dev libssl-dev zlib1g-dev
  libxen-dev libgtest-dev libgmock-dev libbenchmark-dev librapidcheck-dev
  xenstore-utils python3 python3-pyxs)

# Besides, for all tests: fuzzers, the stock daemons to compare with, manual pages, traces,
# shells.
check_packages=(
  "clang-$clang" "clang-tidy-$clang" "clang-format-$clang" "libclang-rt-$clang-dev"
  "lld-$clang" "llvm-$clang" "xen-utils-$xen" e2fsprogs mold mandoc tshark fish zsh
  python3-jsonschema)

# Besides, for replication/ and its tests with real etcd servers. Without them it is not built.
replication_packages=(libgrpc++-dev protobuf-compiler-grpc etcd-server etcd-client openssl)

# Besides, for the tests of the page: a browser, and what drives it. Where Node.js is not Debian's, it
# brings npm along.
page_packages=(chromium fonts-dejavu-core curl)
command -v npm >/dev/null || page_packages+=(nodejs npm)

# Besides, for tests/xen: the emulator, and what goes into the emulated system.
xen_packages=(qemu-system-x86 lz4 zstd binutils gcc libxen-dev bash util-linux mount)

# Besides, for `tools/package deb`.
package_packages=(build-essential dpkg-dev debhelper po-debconf gettext lintian)

# Besides, for `tools/package rpm`.
rpm_packages=(rpm dpkg-dev)

# install_missing PACKAGE…: asks apt for what dpkg does not have; needs root or sudo only then.
install_missing() {
  local package missing=() as_root=()
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)" = installed ] ||
      missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  echo "installing: ${missing[*]}"
  [ "$(id -u)" -eq 0 ] || as_root=(sudo)
  "${as_root[@]}" apt-get update -q
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -q -y --no-install-recommends "${missing[@]}"
}
