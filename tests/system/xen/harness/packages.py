"""Downloads the Debian packages of Xen, the kernels and the tools, and unpacks them into a cache.

apt selects the versions and verifies signatures and checksums. The packages are not installed, and
their maintainer scripts do not run. Once the cache is populated, no network access is needed.
"""

import contextlib
import fcntl
import lzma
import os
import re
import shutil
import subprocess
from pathlib import Path

from .errors import SetupError

# The Xen version in the host's Debian release, such as "4.17".
XEN = subprocess.check_output(
    ["bash", "-uc", '. tools/dev/packages.sh && echo -n "$xen"'],
    cwd=Path(__file__).resolve().parents[4],
    text=True,
)
# dom0 needs the full kernel for disk and loop devices. Guests use the smaller cloud kernel.
KERNELS = {"dom0": "linux-image-amd64", "guest": "linux-image-cloud-amd64"}
PACKAGES = [
    "busybox-static",
    "grub-xen-host",
    "libxencall1",
    "libxendevicemodel1",
    "libxenevtchn1",
    "libxenforeignmemory1",
    "libxengnttab1",
    "libxenhypfs1",
    f"libxenmisc{XEN}",
    "libxenstore4",
    "libxentoolcore1",
    "libxentoollog1",
    "libyajl2",
    f"xen-hypervisor-{XEN}-amd64",
    f"xen-utils-{XEN}",
    "xen-utils-common",
    "xenstore-utils",
]


def default_cache():
    """Returns the cache directory under XDG_CACHE_HOME, which all checkouts share."""
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base) / "vxenstored-xen"


def apt(*command):
    environment = {**os.environ, "LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive"}
    try:
        result = subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False
        )
    except FileNotFoundError as error:
        raise SetupError(f"cannot run {command[0]}: this test needs Debian 12 or 13") from error
    if result.returncode != 0:
        details = "\n  ".join(result.stderr.strip().splitlines()[-5:])
        raise SetupError(f"{' '.join(command[:3])} ... failed:\n  {details}")
    return result.stdout


def install_host_tools(root, name="xen_packages"):
    """Installs QEMU and the other host tools in the list `name` in tools/dev/packages.sh."""
    script = f'. tools/dev/packages.sh && install_missing "${{{name}[@]}}"'
    result = subprocess.run(["bash", "-c", script], cwd=root, check=False)
    if result.returncode != 0:
        raise SetupError(
            f"cannot install QEMU and the other host tools ({name} in tools/dev/packages.sh): "
            "the first run needs root and network access"
        )


class PackageTree:
    """A directory of unpacked packages, laid out like the root of a Debian system."""

    triplet = "x86_64-linux-gnu"
    dom0_programs = []  # The Xen tools that exist only on this architecture.
    guest_memory_mb = 112
    emulator = []  # The command that runs one of the tree's programs on the host.
    system = Path("/")  # Supplies the programs, libraries and headers that the tree lacks.

    def __init__(self, root):
        self.root = root

    def file(self, path):
        for prefix in (self.root, self.root / "usr"):  # Debian 13 has /bin and /lib under /usr.
            if (candidate := prefix / path.lstrip("/")).exists():
                return candidate
        raise SetupError(f"cannot find {path} in the unpacked packages ({self.root})")

    def kernel_version(self, role):
        cloud = role == "guest"
        for image in sorted((self.root / "boot").glob("vmlinuz-*")):
            version = image.name.removeprefix("vmlinuz-")
            if ("-cloud-" in version) == cloud:
                return version
        raise SetupError(f"cannot find the {role} kernel in the unpacked packages")

    def module(self, role, name):
        """Returns the decompressed contents of a kernel module."""
        for path in self.file(f"/lib/modules/{self.kernel_version(role)}").rglob(f"{name}.ko*"):
            data = path.read_bytes()
            return lzma.decompress(data) if path.suffix == ".xz" else data
        raise SetupError(f"cannot find module {name} for the {role} kernel")


@contextlib.contextmanager
def locked(cache):
    """Locks the cache, so that concurrent runs do not populate it at the same time."""
    cache.mkdir(parents=True, exist_ok=True)
    with open(cache / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def kernel_package(meta):
    """Returns the package that a metapackage depends on, such as linux-image-6.1.0-13-amd64."""
    match = re.search(r"Depends: (linux-image-\d\S*)", apt("apt-cache", "depends", meta))
    if not match:
        raise SetupError(f"cannot resolve package {meta}: run 'apt-get update' first")
    return match.group(1)


def fetch(cache, report):
    downloads, unpacked = cache / "downloads", cache / "unpacking"
    for directory in (downloads, unpacked):
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
    report("downloading Xen and two kernels into the cache (about 150 MB)")
    if os.geteuid() == 0:
        apt("apt-get", "update", "-q")
    names = PACKAGES + [kernel_package(meta) for meta in KERNELS.values()]
    with contextlib.chdir(downloads):
        apt("apt-get", "download", "-q", *names)
    for package in sorted(downloads.glob("*.deb")):
        apt("dpkg-deb", "--extract", str(package), str(unpacked))
    shutil.rmtree(downloads)
    return unpacked


def cached(cache, names, download, refresh, report):
    """Returns the directory with the unpacked packages `names`.

    Calls `download` if `refresh` is set or the cache is incomplete.
    """
    with locked(cache):
        root, stamp = cache / "packages", cache / "complete"
        package_list = "\n".join(names)
        if refresh or not stamp.exists() or stamp.read_text("ascii") != package_list:
            stamp.unlink(missing_ok=True)
            try:
                unpacked = download(cache, report)
            except SetupError as error:
                raise SetupError(
                    f"{error}\nhint: the packages are not in the cache ({cache}); "
                    "downloading them needs network access"
                ) from error
            shutil.rmtree(root, ignore_errors=True)
            unpacked.rename(root)
            for stale in cache.glob("*.elf"):
                stale.unlink()
            stamp.write_text(package_list, "ascii")
        return root


def prepare(cache, refresh, report):
    """Returns the x86-64 package tree."""
    return PackageTree(cached(cache, PACKAGES + list(KERNELS.values()), fetch, refresh, report))
