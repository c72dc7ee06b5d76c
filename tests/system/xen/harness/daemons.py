"""The three daemons that dom0 can run, with their command lines and files."""

import re
import subprocess
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from .errors import SetupError
from .packages import XEN

XEN_BIN = f"/usr/lib/xen-{XEN}/bin"
PID_FILE = "/run/xen/xenstored.pid"
# Scenarios that the stock daemons cannot pass, because they need crash recovery or the history.
VXENSTORED_ONLY = ["kill9", "history", "grub", "stub-domain"]
# Scenarios that need the vxenstored binaries even if dom0 starts with a stock daemon.
NEEDS_VXENSTORED_FILES = ["swap"]


@dataclass
class Daemon:
    """A daemon to run in dom0. `command` must daemonise and write PID_FILE."""

    name: str
    command: str
    files: dict = field(default_factory=dict)  # Maps paths in dom0 to paths on the host.


def stock_daemon(name, program, files):
    return Daemon(name, f"{XEN_BIN}/{program} --pid-file {PID_FILE}", files)


def vxenstored_files(build, vxenstored, vxs):
    """Locates vxenstored and vxs. Explicit paths take precedence over the build directory."""
    files = {
        "/usr/sbin/vxenstored": Path(vxenstored or build / "daemon/vxenstored"),
        "/usr/bin/vxs": Path(vxs or build / "tools/vxs"),
    }
    daemon = files["/usr/sbin/vxenstored"]
    suffix = "-static" if daemon.name.endswith("-static") else ""
    files["/usr/sbin/vxenstored-history"] = daemon.with_name(f"vxenstored-history{suffix}")
    for path in files.values():
        if not path.is_file():
            raise SetupError(
                f"cannot find {path}: build vxenstored and vxs, or use --vxenstored and --vxs"
            )
    return files


def vxenstored_daemon(files):
    """Returns vxenstored with only the capabilities of its systemd unit."""
    unit = (Path(__file__).resolve().parents[4] / "systemd/vxenstored.service").read_text("utf-8")
    kept = "".join(f",+{name.lower()}" for name in re.findall(r"\bCAP_(\w+)", unit))
    # The absolute path bypasses busybox's built-in setpriv, which lacks some of these options.
    setpriv = f"/usr/bin/setpriv --no-new-privs --inh-caps=-all --bounding-set=-all{kept}"
    return Daemon("vxs", f"{setpriv} /usr/sbin/vxenstored --pid-file {PID_FILE}", files)


def install(daemon, archive):
    """Adds the daemon's files to the image, stripped to reduce the boot time."""
    with tempfile.TemporaryDirectory(prefix="vxs-xen-") as scratch:
        for path, source in daemon.files.items():
            stripped = Path(scratch) / Path(path).name
            command = [f"{archive.triplet}-strip", "-o", stripped, source]
            result = subprocess.run(command, check=False)
            if result.returncode != 0:
                raise SetupError(f"cannot strip {source}")
            archive.add(stripped, path, 0o755)
