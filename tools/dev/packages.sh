# Lists of the Debian packages that the project needs. Sourced by quickstart, check and other
# scripts.
# shellcheck shell=bash disable=SC2034

# This comes first, because the Bash of macOS is too old for the rest.
if [ "$(uname -s)" != Linux ]; then
  echo "${0##*/}: Linux is required" >&2
  echo 'hint: to try vxenstored in a container, see docs/how-to/container.md' >&2
  exit 1
fi

# The packages of Xen and the analysis tools have their version in their names.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then
  xen=4.17 clang=16
else
  xen=4.20 clang=19
fi

# For building the programs, as tools/quickstart does.
product_packages=(
  g++ cmake ninja-build pkg-config git
  libgit2-dev libprotobuf-dev protobuf-compiler libevent-dev libcli11-dev libtomlplusplus-dev
  libspdlog-dev libfmt-dev libexpected-dev nlohmann-json3-dev libssl-dev zlib1g-dev
  libseccomp-dev libxen-dev xenstore-utils python3)
# Their counterparts on other distributions. No test covers these lists.
dnf_packages=(
  gcc-c++ cmake ninja-build pkgconf git libgit2-devel protobuf-devel protobuf-lite-devel
  libevent-devel cli11-devel tomlplusplus-devel spdlog-devel fmt-devel expected-devel json-devel
  openssl-devel zlib-devel libseccomp-devel xen-devel xen-runtime python3)
pacman_packages=(
  gcc cmake ninja pkgconf git libgit2 protobuf libevent cli11 tomlplusplus spdlog fmt tl-expected
  nlohmann-json openssl zlib libseccomp python)

# For building the tests too. None of these packages may bring a service or a boot script.
build_packages=("${product_packages[@]}" libgtest-dev libgmock-dev libbenchmark-dev librapidcheck-dev
  mold)

# A plain tools/check skips the tests that need these: Xen's boot and hotplug scripts, packet traces,
# shell completion, file systems that can be made to fail or hang, the labels of the web UI, and the
# rendered manual pages.
optional_packages=(xen-utils e2fsprogs tshark fish zsh python3-jsonschema python3-pyxs curl bindfs
  procps nodejs systemd iproute2 mandoc)

# Node.js builds from other sources include npm.
node_packages=()
command -v npm >/dev/null || node_packages=(nodejs npm)

# For the sanitizers, the fuzzers, tools/dev/lint, the instruction counts and the model.
analysis_packages=(
  "clang-$clang" "clang-tidy-$clang" "clang-format-$clang" "libclang-rt-$clang-dev"
  "lld-$clang" "llvm-$clang" ccache valgrind shellcheck flake8 mypy spin "${node_packages[@]}")

# For building vxenstored-replicate.
grpc_packages=(libgrpc++-dev protobuf-compiler-grpc libcurl4-openssl-dev)

# For all its tests too. Debian's etcd-server starts a service; provide_etcd avoids that.
replication_packages=("${grpc_packages[@]}" libssl-dev etcd-server etcd-client openssl)

# For `tests/long pacemaker`.
pacemaker_packages=(corosync crmsh pacemaker pacemaker-cli-utils resource-agents)

# For the web UI tests: a browser, its driver, and xz for the recordings.
web_packages=(chromium fonts-dejavu-core xz-utils "${node_packages[@]}")

# For tests/system/xen: the emulator and the contents of the emulated system.
xen_packages=(qemu-system-x86 lz4 xz-utils zstd binutils gcc libc6-dev libxen-dev bash util-linux mount
  qemu-system-xen seabios)

# For tests/system/host: the emulator and the tools that build its image.
host_packages=(qemu-system-x86 qemu-utils mmdebstrap e2fsprogs cpio lz4 zstd xz-utils)

# For cross-compiling for arm64, and for `tests/system/xen/run --arch arm64`.
arm64_packages=(g++-aarch64-linux-gnu qemu-user mmdebstrap)
arm64_xen_packages=("${arm64_packages[@]}" binutils qemu-system-arm device-tree-compiler)

# For -DVXS_STATIC=ON.
static_packages=(libmbedtls-dev libpcre2-dev)

# For `tools/package deb`.
package_packages=(build-essential dpkg-dev debhelper po-debconf gettext lintian)

# For `tools/package rpm`.
rpm_packages=(rpm dpkg-dev)

# For `tests/long release`.
release_packages=(cpio esbuild faketime mmdebstrap)

# missing_packages PACKAGE...: prints the packages that are neither installed nor provided by an
# installed package, one per line. Without dpkg, that is all of them.
missing_packages() {
  local package installed
  installed=$(dpkg-query -W -f '${db:Status-Status} ${Package} ${Provides}\n' 2>/dev/null |
    sed -n 's/^installed//p' | tr ',\n' '  ') || true
  for package in "$@"; do
    [[ $installed = *" $package "* ]] || echo "$package"
  done
}

# install_npm SOURCE DIRECTORY: installs the packages of SOURCE/package-lock.json in DIRECTORY,
# unless they are already there. Several processes may call it at once.
install_npm() (
  mkdir -p "$2" && exec 9>"$2/lock" && flock 9 || exit
  cmp -s "$1/package-lock.json" "$2/installed" && exit
  cp "$1"/package*.json "$2/" && cd "$2" && npm ci --no-audit --no-fund --ignore-scripts &&
    cp package-lock.json installed
)

# can_install: tests whether this user can run apt. sudo may prompt for a password, so a refusal is
# remembered.
can_install() {
  command -v apt-get >/dev/null && [ -z "${sudo_refused:-}" ] || return 1
  [ "$(id -u)" -eq 0 ] || sudo apt-get --version &>/dev/null || { sudo_refused=yes && return 1; }
}

as_root() {
  if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

# install_missing PACKAGE...: installs the missing packages with apt, or lists them and fails.
install_missing() {
  local missing
  mapfile -t missing < <(missing_packages "$@")
  [ ${#missing[@]} -gt 0 ] || return 0
  if ! can_install; then
    echo 'cannot install packages: that requires apt, and root or sudo'
    echo "hint: check that these Debian packages or equivalents are installed: ${missing[*]}"
    if command -v dnf >/dev/null; then
      echo "hint: for the programs alone (untested): dnf install ${dnf_packages[*]}"
    elif command -v pacman >/dev/null; then
      echo "hint: for the programs alone (untested): pacman -S --needed ${pacman_packages[*]}"
      echo 'hint: also install xen from the AUR'
    fi
    return 1
  fi >&2
  echo "Installing: ${missing[*]}"
  # An unrelated broken repository makes the update fail, but need not prevent the installation.
  as_root apt-get update -q || true
  as_root env DEBIAN_FRONTEND=noninteractive \
    apt-get install -q -y --no-install-recommends "${missing[@]}"
}

# install_quietly LOG PACKAGE...: like install_missing, but appends apt's output to the file LOG.
install_quietly() {
  local missing
  mapfile -t missing < <(missing_packages "${@:2}")
  if [ ${#missing[@]} -eq 0 ] || ! can_install; then
    install_missing "${missing[@]}"
    return
  fi
  echo "Installing with apt: ${missing[*]}" | fmt --width=80 --goal=80
  install_missing "${missing[@]}" >>"$1" 2>&1 && return 0
  { tail -n 5 "$1" && echo "cannot install the packages; see $1"; } >&2
  return 1
}

# unpack DIRECTORY PACKAGE...: extracts packages without their dependencies. Unlike an installation,
# this requires no privileges, adds no service and cannot affect an existing one. DIRECTORY/usr
# appears only when it is complete.
unpack() (
  command -v apt-get >/dev/null || exit 1
  echo "Unpacking in $1: ${*:2}"
  rm -rf "$1" && mkdir -p "$1/partial" && cd "$1/partial" || exit 1
  download=(apt-get download -qq "${@:2}")
  { "${download[@]}" || { can_install && as_root apt-get update -q; "${download[@]}"; }; } &>log ||
    { echo "cannot download the packages; see $PWD/log" >&2 && exit 1; }
  for package in ./*.deb; do
    dpkg-deb --extract "$package" . || exit 1
  done
  mv usr .. && cd .. && rm -r partial
)

has_etcd() { etcd --version && command -v etcdctl; } &>/dev/null

# provide_etcd DIRECTORY: makes etcd and etcdctl available in PATH, or fails. If they are missing,
# unpacks them in DIRECTORY, which must be absolute.
provide_etcd() {
  PATH+=:$1/usr/bin
  has_etcd || { unpack "$1" etcd-server etcd-client && has_etcd; }
}

# provide_stock_daemons DIRECTORY: unpacks Xen's own daemons in DIRECTORY, unless they are installed.
# Their libraries come with libxen-dev, so they must have its version.
provide_stock_daemons() {
  local version
  compgen -G '/usr/lib/xen-4.*/bin/xenstored' >/dev/null && return 0
  [[ $(dpkg-query -W -f '${Version}' libxen-dev 2>/dev/null) =~ ^[0-9]+\.[0-9]+ ]] || return 1
  version=${BASH_REMATCH[0]}
  [ -d "$1/usr/lib/xen-$version" ] || unpack "$1" "xen-utils-$version"
}
