"""Builds the initramfs images for dom0 and the guests. dom0's image contains the guest image."""

import subprocess
import tempfile
from pathlib import Path

from . import daemons
from .archive import Archive
from .errors import SetupError

HERE = Path(__file__).resolve().parent.parent
TOOLS = [f"/usr/bin/xenstore-{verb}" for verb in "chmod exists list ls read rm watch write".split()]
DOM0_PROGRAMS = ["libxl-save-helper", "oxenstored", "xen-init-dom0", "xenconsoled"]
DOM0_PROGRAMS += ["xenstore-control", "xenstored", "xl"]
# Modules are loaded in this order.
DOM0_MODULES = ["xen-privcmd", "xenfs", "xen-evtchn", "xen-gntdev", "xen-gntalloc", "xen-blkback"]
DOM0_MODULES += ["loop", "xen-netback", "llc", "stp", "bridge"]
# The block hotplug script needs the full versions; busybox's differ in options and in locking.
DOM0_FROM_HOST = ["/usr/bin/bash", "/usr/bin/flock", "/usr/sbin/losetup"]
# Used to start vxenstored with the capabilities of its unit.
DOM0_FROM_HOST += ["/usr/bin/setpriv"]
GUEST_MODULES = ["xen-blkfront", "xen-netfront", "xen-evtchn", "xen-gntdev", "xen-gntalloc"]


def base(tree):
    """Returns the minimal busybox system that both images are based on."""
    archive = Archive(tree)
    for path in "dev etc mnt proc root run sys tmp usr/bin usr/sbin var/lib var/log".split():
        archive.directory(f"/{path}")
    for name in ("bin", "sbin", "lib", "lib64"):
        archive.directory(f"/usr/{name}")
        archive.link(f"/{name}", f"usr/{name}")
    archive.link("/var/run", "/run")
    archive.link("/var/lock", "/run/lock")
    archive.link("/etc/mtab", "/proc/self/mounts")
    archive.add(tree.file("/bin/busybox"), "/usr/bin/busybox", 0o755)
    for tool in TOOLS:
        archive.add(tree.file(tool), tool, 0o755)
    add_compiled(archive, "guest/vchan.c", "xenvchan")
    return archive


def add_busybox_links(archive, tree):
    """Adds a link for each busybox applet that the image has no separate program for."""
    busybox = [*tree.emulator, tree.file("/bin/busybox")]
    applets = subprocess.run([*busybox, "--list"], capture_output=True, text=True, check=True)
    for command in applets.stdout.split():
        paths = (f"/usr/bin/{command}", f"/usr/sbin/{command}")
        if not any(path in archive.entries for path in paths):
            archive.link(f"/usr/bin/{command}", "busybox")
    return archive


def add_modules(archive, tree, role, names):
    for number, name in enumerate(names):
        archive.data(f"/vxs/modules/{number:02}-{name}.ko", tree.module(role, name))


def add_compiled(archive, source, *libraries, flags=()):
    """Compiles DIRECTORY/NAME.c and adds it as the program /vxs/NAME."""
    name = Path(source).stem
    with tempfile.TemporaryDirectory(prefix="vxs-xen-") as scratch:
        program = Path(scratch) / name
        command = [f"{archive.triplet}-gcc", f"--sysroot={archive.roots[-1]}"]
        command += ["-O1", "-Wall", "-Wextra", *flags, "-o", str(program)]
        command += [str(HERE / source), *(f"-l{library}" for library in libraries)]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise SetupError(
                f"cannot compile {source} (is libxen-dev installed?):\n{result.stderr}"
            )
        archive.add(program, f"/vxs/{name}", 0o755)


def guest(tree):
    archive = base(tree)
    add_compiled(archive, "guest/probe.c", "xenstore")
    add_compiled(archive, "guest/flood.c", "xenstore")
    # glibc loads this library with dlopen() when libxenstore cancels its reader thread.
    archive.library("libgcc_s.so.1")
    archive.add(HERE / "guest/agent", "/vxs/agent", 0o755)
    archive.add(HERE / "guest/serve", "/vxs/serve", 0o755)
    archive.add(HERE / "guest/init", "/init", 0o755)
    # The guest kernel executes this program when it receives a shutdown request.
    archive.text("/usr/sbin/poweroff", "#!/bin/sh\nexec busybox poweroff -f\n", 0o755)
    add_modules(archive, tree, "guest", GUEST_MODULES)
    return add_busybox_links(archive, tree)


def dom0(tree, boot, guest_image, daemon, scenarios):
    archive = base(tree)
    for program in DOM0_PROGRAMS + tree.dom0_programs:
        path = f"{daemons.XEN_BIN}/{program}"
        archive.add(tree.file(path), path, 0o755)
        archive.link(f"/usr/sbin/{program}", path)
    for path in DOM0_FROM_HOST:
        archive.add(archive.find_file(path), path, 0o755)
    add_compiled(archive, "dom0/domain.c", "xenctrl", "xenstore")
    add_compiled(archive, "dom0/cpu-time.c")
    if any(scenario.name == "xl-pairs" for scenario in scenarios):
        add_compiled(archive, "dom0/hold-commit.c", flags=["-shared", "-fPIC"])
        add_compiled(archive, "guest/empty-kernel.S", flags=["-nostdlib", "-static"])
    # glibc loads this library with dlopen() when xl cancels a thread.
    archive.library("libgcc_s.so.1")
    add_modules(archive, tree, "dom0", DOM0_MODULES)
    archive.add_tree(tree.file("/etc/xen"), "/etc/xen")
    archive.text("/etc/xen/xl.conf", 'autoballoon="off"\n')
    for path in "lib/xen log/xen/console lib/vxenstored".split():
        archive.directory(f"/var/{path}")
    users = {"root": 0, "vxenstored": 901, "vxenstored-history": 902}.items()
    archive.text("/etc/passwd", "".join(f"{name}:x:{n}:{n}::/:/bin/sh\n" for name, n in users))
    archive.text("/etc/group", "".join(f"{name}:x:{n}:\n" for name, n in users))
    daemons.install(daemon, archive)

    archive.add(boot["guest"], "/vxs/guest/kernel", 0o644)
    archive.add(guest_image, "/vxs/guest/initramfs", 0o644)
    archive.add(HERE / "dom0/init", "/init", 0o755)
    archive.add(HERE / "dom0/hotplug", "/vxs/hotplug", 0o755)
    for script in ("system.sh", "toolstack.sh", "report.sh"):
        archive.add(HERE / "dom0" / script, f"/vxs/{script}", 0o644)
    for scenario in scenarios:
        archive.add(scenario.script, f"/vxs/scenarios/{scenario.name}.sh", 0o644)
    settings = {
        "daemon_name": daemon.name,
        "daemon_command": daemon.command,
        "daemon_pid_file": daemons.PID_FILE,
        "guest_memory_mb": tree.guest_memory_mb,
        "scenarios": " ".join(scenario.name for scenario in scenarios),
    }
    lines = "".join(f"{name}='{value}'\n" for name, value in settings.items())
    archive.text("/vxs/settings.sh", lines)
    return add_busybox_links(archive, tree)
