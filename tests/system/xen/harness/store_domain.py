"""Builds a Linux Xenstore domain with the script that operators use (tools/xenstore-domain)."""

import os
import subprocess
import tempfile
from pathlib import Path

from . import daemons
from .errors import SetupError

ROOT = Path(__file__).resolve().parents[4]
# Scenarios with this prefix need the domain.
PREFIX = "domain-"
# This scenario starts the domain. It runs first, instead of the dom0 scenario.
START = "domain-start"
# The scenarios of --xenstore-domain, in order.
FULL = ["guest", "block", "domain-vxs", "domain-kill9", "destroy", "shutdown"]


def add(archive, tree, daemon):
    """Adds init-xenstore-domain, and the domain's kernel and ramdisk, to dom0's image."""
    tool = f"{daemons.XEN_BIN}/init-xenstore-domain"
    archive.add(tree.file(tool), tool, 0o755)
    archive.add(ROOT / "tests/system/xen/dom0/store-domain.sh", "/vxs/store-domain.sh", 0o644)
    with tempfile.TemporaryDirectory(prefix="vxs-xen-") as scratch:
        build(tree, daemon, Path(scratch))
        for name in ("kernel", "ramdisk"):
            archive.data(f"/vxs/xenstore/{name}", Path(scratch, name).read_bytes())


def build(tree, daemon, directory):
    """Builds the domain from the guests' kernel and from stripped copies of the programs."""
    programs = {Path(path).name: source for path, source in daemon.files.items()}
    programs["busybox"] = tree.file("/bin/busybox")
    commands = [["strip", "-o", directory / name, source] for name, source in programs.items()]
    version = tree.kernel_version("guest")
    kernel = [tree.file(f"/boot/vmlinuz-{version}"), tree.file(f"/lib/modules/{version}")]
    commands.append([ROOT / "tools/xenstore-domain/build", *kernel, directory])
    environment = {**os.environ, "PATH": f"{directory}:{os.environ['PATH']}"}
    for command in commands:
        result = subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False
        )
        if result.returncode != 0:
            raise SetupError(f"cannot build the Xenstore domain:\n{result.stderr}")
