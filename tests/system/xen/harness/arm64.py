"""The emulated arm64 machine: its packages, its device tree and its QEMU command line."""

import shutil
import subprocess
from pathlib import Path

from . import packages, qemu
from .errors import SetupError
from .packages import XEN

ROOT = Path(__file__).resolve().parents[4]
# The host cannot supply arm64 programs, libraries or headers, so the tree has all of them.
PACKAGES = ["bash", "busybox-static", "libc6-dev", "libxen-dev", "mount", "util-linux"]
PACKAGES += [f"xen-hypervisor-{XEN}-arm64", f"xen-utils-{XEN}", "xenstore-utils"]
PACKAGES += ["linux-image-arm64", "linux-image-cloud-arm64", "libseccomp2", "libstdc++6", "zlib1g"]
# These depend on the shared libraries, whose package names differ between releases.
PACKAGES += [f"lib{name}-dev" for name in ("event", "git2", "protobuf", "spdlog", "ssl", "tomlplusplus")]

# The Cortex-A57 has neither pointer authentication nor SVE, which are slow to emulate.
MACHINE = [
    "qemu-system-aarch64",
    *("-accel", "tcg", "-machine", "virt,virtualization=on,gic-version=3,its=off,highmem=off"),
    *("-cpu", "cortex-a57", "-smp", "1", "-m", "3072"),
    *("-display", "none", "-net", "none", "-monitor", "none", "-no-reboot"),
]
# Linux crashes when it probes the GPIO controller under Xen. The other devices only delay the boot.
REMOVED_DEVICES = ["/pl061@9030000", "/gpio-keys", "/pcie@10000000", "/flash@0"]
XEN_ARGUMENTS = [
    "console=dtuart",
    "conring_size=256k",  # The dom0less scenario reads its guest's console with `xl dmesg`.
    f"dom0_mem={qemu.DOM0_MEMORY_MB}M",
    "loglvl=warning",
    "guest_loglvl=warning",
    "noreboot",
    "serial_tx_buffer=1M",
]
DOM0_ARGUMENTS = ["rdinit=/init", *qemu.KERNEL_ARGUMENTS]
DOM0LESS_ARGUMENTS = ["rdinit=/init", "console=ttyAMA0", "quiet", "mitigations=off", "nokaslr"]
# RAM starts at 1 GiB. QEMU puts Xen and the device tree in the first 256 MiB.
FIRST_MODULE_ADDRESS = 0x5000_0000
MODULE_ALIGNMENT = 2 << 20


def run_tool(*command):
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        details = "\n  ".join(result.stderr.strip().splitlines()[-5:])
        raise SetupError(f"{' '.join(map(str, command[:4]))} ... failed:\n  {details}")


class PackageTree(packages.PackageTree):
    triplet = "aarch64-linux-gnu"
    dom0_programs = ["init-dom0less"]
    guest_memory_mb = 192
    emulator = ["qemu-aarch64"]

    def __init__(self, root):
        super().__init__(root)
        self.system = root


def fetch(cache, report):
    unpacked = cache / "unpacking"
    shutil.rmtree(unpacked, ignore_errors=True)
    unpacked.mkdir()
    report("downloading an arm64 system with Xen and two kernels into the cache (about 150 MB)")
    script = '. tests/system/packages/cross_arm64.sh && "$0" "$@"'
    run_tool("bash", "-c", script, "unpack_arm64", unpacked, *PACKAGES)
    return unpacked


def prepare(cache, refresh, report):
    """Returns the package tree, and the boot files keyed by "xen", "dom0" and "guest"."""
    packages.install_host_tools(ROOT, "arm64_xen_packages")
    tree = PackageTree(packages.cached(cache.resolve() / "arm64", PACKAGES, fetch, refresh, report))
    boot = {"xen": tree.file(f"/boot/xen-{XEN}-arm64")}
    for role in ("dom0", "guest"):
        boot[role] = tree.file(f"/boot/vmlinuz-{tree.kernel_version(role)}")
    return tree, boot


class DeviceTree:
    """QEMU's device tree, extended with the domains that Xen builds at boot.

    docs/misc/arm/device-tree/booting.txt in Xen's source defines the nodes.
    """

    def __init__(self, path):
        self.path = path
        self.loaders = []  # The QEMU arguments that load the modules into memory.
        self.next_address = FIRST_MODULE_ADDRESS
        run_tool(*MACHINE, "-machine", f"dumpdtb={path}")
        run_tool("fdtput", "--remove", path, *REMOVED_DEVICES)

    def set(self, node, name, *values):
        """Sets a property to a list of strings or of 32-bit cells."""
        kind = "s" if values and isinstance(values[0], str) else "u"
        run_tool("fdtput", "--auto-path", "-t", kind, self.path, node, name, *map(str, values))

    def add_domain(self, node, kernel, image, arguments):
        self.set(node, "#address-cells", 1)
        self.set(node, "#size-cells", 1)
        self.set(self._add_module(node, "kernel", kernel), "bootargs", " ".join(arguments))
        self._add_module(node, "ramdisk", image)

    def _add_module(self, parent, kind, file):
        address, size = self.next_address, file.stat().st_size
        self.next_address += size + -size % MODULE_ALIGNMENT
        node = f"{parent}/module@{address:x}"
        self.set(node, "compatible", f"multiboot,{kind}", "multiboot,module")
        self.set(node, "reg", address, size)
        self.loaders += ["-device", f"loader,file={file},addr={address:#x},force-raw=on"]
        return node


def command(boot, dom0_image, dom0less_image):
    """Returns QEMU's command line. Xen also starts a guest from `dom0less_image` unless it is None.

    The device tree is written next to `dom0_image`.
    """
    devices = DeviceTree(dom0_image.with_name("machine.dtb"))
    devices.add_domain("/chosen", boot["dom0"], dom0_image, DOM0_ARGUMENTS)
    if dom0less_image:
        node = "/chosen/guest"
        devices.add_domain(node, boot["guest"], dom0less_image, DOM0LESS_ARGUMENTS)
        devices.set(node, "compatible", "xen,domain")
        devices.set(node, "cpus", 1)
        devices.set(node, "memory", 0, PackageTree.guest_memory_mb * 1024)
        devices.set(node, "vpl011")
        devices.set(node, "xen,enhanced", "enabled")  # Gives the guest access to Xenstore.
    return [
        *MACHINE,
        *("-serial", "stdio", "-dtb", str(devices.path), *devices.loaders),
        *("-kernel", str(boot["xen"]), "-append", " ".join(XEN_ARGUMENTS)),
    ]
