"""Makes a release write the sample of a host. The constants are facts that the test expects."""

import json
import lzma
import os
import random
import shutil
import subprocess

from programs import BUILD, ENVIRONMENT, Background, run, wait_until
from simulated_host import DAY, SimulatedHost
from wire_client import Type, WireClient

RULE = "/local/domain/*/data/licence"
SECRET_PATH = "/local/domain/1/data/licence"
LATE_PATH = "/local/domain/1/data/late"
HOTPLUG_ERROR = "no such bridge"
EPOCHS = ("first", "second", "third")
# With these settings, those releases end an epoch after every 512 records.
EARLY_SETTINGS = {"0.1.0": {"size": "64M", "guest_mib": 1}, "0.2.0": {"max_size": "64M", "guest_burst": "1M"}}
EARLY_EPOCH_RECORDS = 512


def unpack(archive, directory):
    """A minimal Debian has no xz program."""
    subprocess.run(["tar", "--extract", "--no-same-owner", "--no-overwrite-dir", "-C", directory],
                   input=lzma.decompress(archive.read_bytes()), check=True)


def list_nodes(client, path="/"):
    """Returns the path, value and permissions of every node, in the order of DIRECTORY."""
    nodes = [[path, client.call(Type.READ, path), client.call(Type.GET_PERMS, path)]]
    for name in filter(None, client.call(Type.DIRECTORY, path).split("\0")):
        nodes += list_nodes(client, f"{path.rstrip('/')}/{name}")
    return nodes


class Host(SimulatedHost):
    """The steps of the workload that differ between releases."""

    def pin(self, name):
        self.vxs("pin", "add", name)

    def redact(self, guest):
        """Deletes the first epoch, which leaves a gap in the archive."""
        self.push()
        guest.call(Type.WRITE, LATE_PATH, "recorded")
        self.vxs("redact", "--yes", RULE)

    def end_epoch(self):
        """Returns the number of writes to /count."""
        self.sync()
        self.advance(8 * DAY)
        return 0

    def push(self):
        self.sync()
        run(self.source / "systemd/vxenstored-archive",
            env=ENVIRONMENT | {"HISTORY": self.history, "ARCHIVE": self.archive, "XENSTORED_RUNDIR": self.run_dir})


class EarlyHost(Host):
    """0.1.0 and 0.2.0 have other options and commands."""

    def start_daemon(self, *options):
        self.run_dir.chmod(0o755)
        with open(self.dir / "log", "a") as log:
            self.supervisor = Background(
                self.build / "daemon/vxenstored", "--no-fork", "--xen", "on", *self.options,
                *["--confinement", "off"] * (self.version != "0.1.0"), stdout=log, stderr=log, start_new_session=True,
                env=self.environment | {
                    "FAKEXEN_DIR": self.run_dir / "machine",
                    "LD_PRELOAD": f"{BUILD}/tests/fakexen/libfakexen.so:{self.environment['LD_PRELOAD']}"})
        self.client = WireClient()
        wait_until(lambda: self.client.connect_ex(str(self.run_dir / "socket")) == 0, "the daemon listens")

    def sync(self):
        marker = os.urandom(4).hex()
        self.write("/synchronised", marker)
        wait_until(lambda: marker in self.vxs("log", "-n", 1, check=False).stdout, "the history has caught up")

    def pin(self, name):
        self.sync()
        self.vxs("pin", *["add"] * (self.version != "0.1.0"), name)

    def redact(self, guest):
        """The guest first exceeds its history quota, with values that the rewrite then removes."""
        for _ in range(700):
            guest.call(Type.WRITE, SECRET_PATH, random.randbytes(1900).decode("latin-1"))
        guest.call(Type.WRITE, LATE_PATH, "omitted")
        self.write(f"{LATE_PATH}/child", "")  # This ends the deferral of the guest's change.
        self.sync()
        self.vxs("redact", "--history", RULE)

    def end_epoch(self):
        self.push()
        for number in range(EARLY_EPOCH_RECORDS):
            self.write("/count", number % 2)
            if number % 128 == 0:
                self.sync()  # Otherwise the daemon may squash commits.
        return EARLY_EPOCH_RECORDS


def fail_transaction(host, path):
    transaction = int(host.client.call(Type.TRANSACTION_START))
    host.client.call(Type.READ, path, transaction=transaction, check=False)
    host.write(path, "winner")
    host.client.call(Type.WRITE, path, "loser", transaction=transaction)
    assert host.client.call(Type.TRANSACTION_END, "T", transaction=transaction, check=False) == "EAGAIN"


def run_workload(host):
    """Returns the number of writes to /count."""
    host.boot()
    guest = host.start_vm("old1")
    guest.call(Type.WRITE, SECRET_PATH, "secret")
    host.redact(guest)
    host.sync()
    host.shut_down()

    host.boot()
    count = 0
    for epoch in EPOCHS:
        host.write("/tool/epoch", epoch)
        host.write(f"/tool/{epoch}", "unowned")
        host.destroy_vm(host.start_vm(f"{epoch}-vm"))
        fail_transaction(host, f"/tool/{epoch}")
        if epoch == EPOCHS[0]:
            host.pin("kept")
        if epoch != EPOCHS[-1]:
            count += host.end_epoch()
    guest = host.start_vm("web2", connects=False)
    host.create((f"/local/domain/0/backend/vif/{guest.domid}/0", 0, guest.domid,
                 {"state": 2, "hotplug-error": HOTPLUG_ERROR, "hotplug-status": "error"}))
    host.write(f"{guest.home}/data/licence", "secret")
    host.write("/tool/binary", "\0\xff\n")
    host.client.call(Type.SET_PERMS, "/tool/binary", "n0", f"r{guest.domid}")
    host.push()
    fail_transaction(host, "/tool/last")  # No commit on `main` follows this record.
    return count


def save_host(build, source, version, directory):
    """`source` is the source tree of `build`."""
    is_early = version in EARLY_SETTINGS
    with (EarlyHost if is_early else Host)(build, **EARLY_SETTINGS.get(version, {})) as host:
        host.version, host.source, host.archive = version, source, host.dir / "archive.git"
        run("git", "init", "--bare", "--template=", "--initial-branch=main", host.archive)
        run("git", "--git-dir", host.archive, "config", "receive.shallowUpdate", "true")
        run("git", "--git-dir", host.archive, "config", "receive.unpackLimit", "1")
        if os.getuid() == 0 and not is_early:  # The archive script runs Git as the owner of the history.
            run("chmod", "-R", "a+rwX", host.archive)
        host.step_clock(0 if is_early else -20 * DAY)  # so that the history ends in the past
        count = run_workload(host)
        (directory / "facts.json").write_text(json.dumps({"nodes": list_nodes(host.client), "count": count}))
        host.vxs("export", directory / "export")
        if is_early:
            shutil.copytree(host.run_dir / "journal", directory / "journal")
        else:
            host.vxs("report", "--output", directory / "report.tar.gz")
            shutil.copy(source / "docs/vxenstored.toml.example", directory)
        host.shut_down()
        shutil.copytree(host.state, directory / "state", ignore=shutil.ignore_patterns("spare"))
        shutil.copytree(host.archive, directory / "archive.git")
