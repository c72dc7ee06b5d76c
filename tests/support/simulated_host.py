"""The real daemon on a simulated Xen host, whose clock, boots and free space the test controls.

List `simulated_host` under RUNS. No privileges are needed. Times are in microseconds.
"""

import contextlib
import json
import mmap
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from programs import BUILD, ENVIRONMENT, Daemon, run, run_vxs, wait_until
from wire_client import TIMEOUT, Type, WireClient

SECOND = 1_000_000
MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86400 * SECOND
MIB = 1 << 20
DISK_SIZE = 4096 * MIB
STORE_GFN = 0xFEFFC  # kStoreGfn in fakexen/machine.hh
WALL_OFFSET, UPTIME_OFFSET, DISK_TOTAL, DISK_FREE, ELAPSED = range(5)  # FakeClock in other_boot.cc


def has_exited(pid):
    try:
        return re.search(r"State:\s+[ZX].*Threads:\s+1\n", Path(f"/proc/{pid}/status").read_text(), re.DOTALL)
    except OSError:
        return True


class Guest(WireClient):
    """A domain and its ring. It receives watch events only during a request."""

    def __init__(self, machine, domid):
        super().__init__()
        self.domid, self.home = domid, f"/local/domain/{domid}"
        ours, theirs = socket.socketpair()
        with ours, theirs:
            os.dup2(ours.fileno(), self.fileno(), inheritable=False)
            self.relay = subprocess.Popen([BUILD / "tests/bin/guest-relay", machine, str(domid)],
                                          stdin=theirs, stdout=subprocess.PIPE)
        with self.relay.stdout as output:
            self.port = int(output.readline())

    def destroy(self):
        self.close()
        self.relay.wait(TIMEOUT)


class SimulatedHost(contextlib.AbstractContextManager):
    """Initially switched off. `build` has the daemon and vxs, and `settings` is the table [history]."""

    def __init__(self, build=BUILD, **settings):
        self.build, self.settings = Path(build), {}
        self.dir = Path(tempfile.mkdtemp(prefix="vxs-host-", dir="/tmp"))
        self.dir.chmod(0o755)  # A daemon that root starts changes its user.
        self.state, self.run_dir = self.dir / "state", self.dir / "run"
        self.history = self.state / "history.git"
        self.supervisor = self.client = None
        self.guests, self.last_domid = [], 0
        with open(self.dir / "clock", "w+b") as file:
            file.truncate(mmap.PAGESIZE)
            self._clock = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self._clock[DISK_TOTAL] = self._clock[DISK_FREE] = DISK_SIZE
        self.options = ["--config", self.dir / "config", "--state-dir", self.state]
        self.environment = ENVIRONMENT | {
            "XENSTORED_RUNDIR": self.run_dir, "FAKE_BOOT_ID_FILE": self.dir / "boot-id",
            "FAKE_CLOCK_FILE": self.dir / "clock", "FAKE_DISK_DIR": self.state,
            "FAKE_MONOTONIC_PROGRAM": "vxenstored-history",
            "LD_PRELOAD": f"{BUILD}/tests/bin/libother_boot.so:{os.environ.get('LD_PRELOAD', '')}",
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        self.configure(**settings)

    def __exit__(self, *exception):
        if self.supervisor:
            self.cut_power()
        shutil.rmtree(self.dir)

    # The clock and the disk

    def now(self):
        return time.time_ns() // 1000 + self._clock[WALL_OFFSET] + self._clock[ELAPSED]

    def advance(self, duration):
        """Lets time pass. Call sync() first, unless the history is meant to lag by that much."""
        self._clock[ELAPSED] += duration

    def step_clock(self, duration):
        """Changes the wall clock, but not the uptime."""
        self._clock[WALL_OFFSET] += duration

    def set_free_space(self, size):
        self._clock[DISK_FREE] = size

    # Power

    def boot(self, *options):
        (self.dir / "boot-id").write_text(f"{uuid.uuid4()}\n")
        uptime = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000 + self._clock[ELAPSED]
        self._clock[UPTIME_OFFSET] = 20 * SECOND - uptime
        (self.run_dir / "machine").mkdir(parents=True)
        self.start_daemon(*options)

    def start_daemon(self, *options):
        if self.client:
            self.client.close()
        with open(self.dir / "log", "a") as log:
            self.supervisor = Daemon(
                self.run_dir, "--backoff-max", "20ms", *self.options, *options, build=self.build, xen="on",
                env=self.environment | {
                    "FAKEXEN_DIR": self.run_dir / "machine",
                    "LD_PRELOAD": f"{BUILD}/tests/fakexen/libfakexen.so:{self.environment['LD_PRELOAD']}"},
                stdout=log, stderr=log, start_new_session=True)
        self.client = WireClient(self.supervisor.socket)
        self.client.call(Type.READ, "/")

    def shut_down(self):
        self.supervisor.terminate()
        self._switch_off()

    def cut_power(self):
        """Loses the processes and the journal, but no unsynchronised writes (see tests/crash for those)."""
        pid = self.supervisor.pid
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        os.killpg(pid, signal.SIGKILL)
        wait_until(lambda: all(map(has_exited, children)), "the processes have exited")
        self._switch_off()

    def _switch_off(self):
        self.supervisor.wait(TIMEOUT)
        self.supervisor = None
        self.client.close()
        while self.guests:
            self.guests.pop().destroy()
        journal = self.run_dir / ".vxenstored/journal"
        if journal.is_symlink():  # to a private directory in /dev/shm
            shutil.rmtree(journal.readlink().parent, ignore_errors=True)
        shutil.rmtree(self.run_dir)

    # The daemon

    def log(self):
        return (self.dir / "log").read_text(errors="replace")

    def status(self):
        """Also wakes the history process, and makes it publish."""
        return json.loads(self.client.call(Type.CONTROL, "vxs-status"))

    def wait_for(self, condition, description):
        """Waits until condition(status) holds. Simulated time passes quickly meanwhile."""
        def poll():
            self.advance(SECOND)
            return condition(self.status())
        wait_until(poll, description)

    def sync(self):
        self.wait_for(lambda status: status["history_state"] == "ok" and status.get("history_pid")
                      and status["history_seq"] >= status["seq"], "the history has caught up")

    def discard_journal(self):
        """Writes until the journal has dropped the records that the history does not retain."""
        journal = self.run_dir / ".vxenstored/journal"
        segments = list(journal.glob("segment-*"))
        assert segments, list(journal.iterdir())
        while any(segment.exists() for segment in segments):
            for number in range(100):
                self.write("/filler", f"{number:4000}")

    def config_text(self):
        lines = (f"{key.replace('_', '-')} = {json.dumps(value)}\n" for key, value in self.settings.items())
        return "[history]\n" + "".join(lines)

    def configure(self, **settings):
        """Changes settings that need a new history process, such as max_age="30d" or enabled=False."""
        previous, self.settings = self.settings, self.settings | settings
        (self.dir / "config").write_text(self.config_text())
        if self.supervisor and previous != self.settings:
            old_pid = self.status().get("history_pid")
            self.supervisor.send_signal(signal.SIGHUP)
            self.wait_for(lambda status: status.get("history_pid") not in (None, old_pid)
                          if self.settings.get("enabled", True) else status["history_state"] == "off",
                          "the settings are in effect")

    def vxs(self, *arguments, check=True):
        return run_vxs(*self.options, *arguments, build=self.build, check=check, env=self.environment, errors="replace")

    def git(self, *arguments):
        return run("git", "--git-dir", self.history, *arguments).stdout

    # The toolstack

    def write(self, path, value):
        self.client.call(Type.WRITE, path, value)

    def write_commits(self, path, count):
        """Writes the numbers below `count`, so slowly that each gets its own commit."""
        for number in range(count):
            self.advance(SECOND // 20)
            self.write(path, number)
        self.sync()

    def start_vm(self, name, connects=True, vm_uuid=None, domid=None):
        """Starts a VM with one network device. It can write below `data`. `domid` is one to reuse."""
        self.last_domid += not domid
        guest = Guest(self.run_dir / "machine", domid or self.last_domid)
        self.guests.append(guest)
        domid, home = guest.domid, guest.home
        front, back = f"{home}/device/vif/0", f"/local/domain/0/backend/vif/{domid}/0"
        link = {"vm": f"/vm/{vm_uuid}"} if vm_uuid else {}
        self.create((home, 0, domid, {"name": name, "domid": domid} | link), (f"{home}/data", domid, 0, {}))
        self.client.call(Type.INTRODUCE, domid, STORE_GFN, guest.port)
        self.create((front, domid, 0, {"backend": back, "backend-id": 0, "state": 1}),
                    (back, 0, domid, {"frontend": front, "frontend-id": domid, "online": 1, "state": 1}))
        if connects:
            self.connect_vif(guest)
        return guest

    def connect_vif(self, guest):
        back = f"/local/domain/0/backend/vif/{guest.domid}/0"
        self.write(f"{back}/state", 2)
        self.write(f"{back}/hotplug-status", "connected")
        guest.call(Type.WRITE, f"{guest.home}/device/vif/0/state", 4)
        self.write(f"{back}/state", 4)

    def fail_start(self, name):
        """Starts a VM whose hotplug script reports "no bridge", and destroys it."""
        guest = self.start_vm(name, connects=False)
        for key, value in ("state", 2), ("hotplug-error", "no bridge"), ("hotplug-status", "error"):
            self.write(f"/local/domain/0/backend/vif/{guest.domid}/0/{key}", value)
        self.destroy_vm(guest)

    def destroy_vm(self, guest):
        self.client.call(Type.RM, f"/local/domain/0/backend/vif/{guest.domid}")
        self.client.call(Type.RM, guest.home)
        self.guests.remove(guest)
        guest.destroy()
        wait_until(lambda: self.client.call(Type.IS_DOMAIN_INTRODUCED, guest.domid) == "F", "the VM is released")

    def create(self, *directories):
        transaction = int(self.client.call(Type.TRANSACTION_START))
        for path, owner, reader, nodes in directories:
            self.client.call(Type.MKDIR, path, transaction=transaction)
            self.client.call(Type.SET_PERMS, path, f"n{owner}", f"r{reader}", transaction=transaction)
            for name, value in nodes.items():
                self.client.call(Type.WRITE, f"{path}/{name}", value, transaction=transaction)
        self.client.call(Type.TRANSACTION_END, "T", transaction=transaction)
