"""Adds PV GRUB and a Linux stub domain to dom0's image, for the scenarios that boot them."""

import tempfile

from . import daemons, images
from .packages import XEN

QEMU = "/usr/libexec/xen-qemu-system-i386"
QEMU_DATA = ["/usr/share/qemu/keymaps/en-us", "/usr/share/qemu/kvmvapic.bin"]


def add_grub(dom0, tree):
    dom0.add(tree.file("/usr/lib/grub-xen/grub-x86_64-xen.bin"), "/vxs/guest/grub")


def add_stub_domain(dom0, tree):
    """Adds the stub domain's ramdisk, and the firmware and boot sector of its HVM guest."""
    stub = images.guest(tree)
    stub.add(images.HERE / "guest/stub-init", "/init", 0o755)
    stub.data("/vxs/xen-privcmd.ko", tree.module("guest", "xen-privcmd"))
    # dom0's QEMU serves the stub domain's consoles. The two proxies carry libxl's QMP commands.
    for archive in (dom0, stub):
        for path in (QEMU, *QEMU_DATA):
            archive.add(archive.find_file(path), path)
        archive.add(tree.file(f"{daemons.XEN_BIN}/vchan-socket-proxy"), "/usr/bin/vchan-socket-proxy")
    with tempfile.NamedTemporaryFile(prefix="vxs-xen-") as ramdisk:
        stub.write(ramdisk.name)
        dom0.add(ramdisk.name, "/vxs/guest/stub-initramfs")
    for firmware in (f"/usr/lib/xen-{XEN}/boot/hvmloader", "/usr/share/seabios/bios-256k.bin"):
        dom0.add(dom0.find_file(firmware), firmware)
    flat_binary = ["-nostdlib", "-static", "-Wl,--oformat=binary,--build-id=none,-Ttext=0x7c00"]
    images.add_compiled(dom0, "guest/boot-sector.S", flags=flat_binary)
