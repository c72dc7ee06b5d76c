#!/usr/bin/python3
"""Upgrades a pool of 0.6.0 one host at a time, as docs/how-to/pool.md describes, and downgrades it.

VXS_OLD_BUILD_DIR is a build of 0.6.0, whose programs age the stores and create the pool.
`tests/long upgrade` runs this test.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import threading
import unittest

from aged_store import DAYS, age
from machines import BUILD, SOURCE, Machine, create_network, isolate
from pool_guide_test import ADDRESSES, HA_SOCKET, ROOT, lock
from simulated_host import SimulatedHost
from wire_client import Type, WireClient

OLD_BUILD = pathlib.Path(os.environ["VXS_OLD_BUILD_DIR"]).resolve()
OLD_SOURCE = (OLD_BUILD / "replication/pool-setup").resolve().parents[2]
SECRET = "unredacted-password"
DEFERRED = "cannot update the lock yet"
# The old release ignores these keys in [replication], so they must not stop the new one.
CONFIG = """xen = "off"
[replication]
journal = true
budget = "32MiB"
vm-keys = ["data/note"]
[ha-store]
name = "ha"
ttl = "5s"
"""


def install(host, build, source):
    """Replaces the programs, also for the services that are already running, and the units."""
    host.check(f"ln -sfn {build} .build; export VXS_SOURCE_DIR={source}")


def connect(host, path):
    client = WireClient()
    client.connect(f"/proc/{host.process.pid}/root{path}")
    return client


def unlock(number):
    return f"vxenstored-replicate lock detach vbd/{number}/51712"


def wait_for_release(host, number):
    host.wait_for(f"vxs pool locks >locks; grep -w vm{number} locks || echo released", "^released$")


def age_ha_store(host):
    """Writes until the first records have left the journal."""
    def write(path):
        with connect(host, "/run/vxenstored-ha/socket") as client:
            for number in range(1000):
                client.call(Type.WRITE, path, f"{number:<100}")
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        list(pool.map(write, (f"/busy/{number}" for number in range(30))))


class RollingUpgrade(unittest.TestCase):
    def setUp(self):
        directory = create_network()
        self.addCleanup(shutil.rmtree, directory)
        self.hosts = []
        self.numbers = itertools.count(100)
        self.written = []  # the acknowledged writes to the HA store
        with SimulatedHost(OLD_BUILD) as aged:
            age(aged)
            aged.shut_down()
            for name in ("host-a", "host-b", "host-c", "host-d"):
                host = Machine(name, ADDRESSES[name], directory)
                self.addCleanup(host.power_off)
                self.hosts.append(host)
                self.set_up_host(host, aged.state)

    def set_up_host(self, host, state):
        host.check("export PATH=~/.build/daemon:~/.build/replication:~/.build/tools:$PATH")
        install(host, OLD_BUILD, OLD_SOURCE)
        host.check(f"""echo '{CONFIG}' >/etc/vxenstored/vxenstored.toml
            cp -a {state} /var/lib/vxenstored
            vxenstored --no-fork >/run/vxenstored.log 2>&1 &""")
        host.wait_for(f"xenstore-write /name {host.name}; echo done", "^done")
        host.wait_for("vxs read /name", f"^{host.name}$")  # An earlier write can be part of a gap.
        host.check(f"xenstore-write /vm/x/vncpasswd {SECRET}")
        first = self.hosts[0]
        if host is first:
            host.check(f"vxs pool create {host.address}")
        else:
            first.check(f"vxs pool add {host.name} {host.address}; scp {host.name}.join {host.name}:")
            host.check(f"vxs pool join {host.name}.join")

    def count_secrets(self):
        return int(self.hosts[0].check(f"{ROOT} get --prefix / >dump; grep -ac {SECRET} dump || true"))

    def use_pool(self, host, is_etcd_restarting=False):
        """Locks and unlocks a disk, and writes to the HA store. Returns whether the write succeeded."""
        number = next(self.numbers)
        host.check(lock(number))
        if (result := host.run(unlock(number))).returncode:
            # An election can outlast the command's two seconds. The service then releases the lock.
            self.assertTrue(is_etcd_restarting and DEFERRED in result.stdout, result.stdout + host.logs())
            wait_for_release(host, number)
        # A failover can fail the write that is in progress.
        if host.run(f"{HA_SOCKET} xenstore-write /written/{number} x").returncode:
            return False
        self.written.append(str(number))
        return True

    @contextlib.contextmanager
    def load_from(self, host):
        stop = threading.Event()

        def work():
            while not stop.is_set():
                self.assertTrue(any(self.use_pool(host, is_etcd_restarting=True) for _ in range(2)),
                                "two writes failed in a row")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            worker = pool.submit(work)
            try:
                yield
            finally:
                stop.set()
            worker.result()

    def live_update(self, host, build):
        with connect(host, "/run/xenstored/socket") as client:
            client.call(Type.CONTROL, "live-update", "-f", build / "daemon/vxenstored")
            self.assertEqual(client.call(Type.CONTROL, "live-update", "-s"), "OK")
        host.wait_for("readlink /proc/$(vxs status --json | grep -Po '\"pid\":\\K\\d+' | head -1)/exe",
                      f"^{re.escape(str(build.resolve()))}/daemon/")

    def restart_as(self, host, build):
        """Follows the guide, whose steps are the same for an upgrade and a downgrade."""
        if build == BUILD:  # Its package restarts these while the previous daemon is still running.
            host.check("systemctl try-restart vxenstored-replicate vxenstored-ha")
            host.wait_for("vxs pool status", r"^3 of 4 hosts up")
        self.live_update(host, build)
        host.check("systemctl try-restart vxenstored-etcd vxenstored-replicate vxenstored-ha")
        host.wait_for("vxs pool status", r"^3 of 4 hosts up, 3 of 3 etcd")

    def check_copies(self, hosts):
        """Every host can read a new change of every other host."""
        value = next(self.numbers)
        for host in hosts:
            host.check(f"xenstore-write /copied {host.name}-{value}")
        for host, other in itertools.permutations(hosts, 2):
            host.wait_for(f"vxs --host {other.name} read /copied", f"^{other.name}-{value}$")

    def check_pool(self, hosts):
        """Every host respects the others' locks, can lead the HA store, and can use every leader."""
        for number, leader in enumerate(hosts, 1):
            self.make_leader(leader)
            for host in hosts:
                if host is not leader:
                    host.refuses(lock(number), f"in use by vm{number} .*on {leader.name}")
                self.assertTrue(self.use_pool(host), host.logs())
            self.assertLessEqual(set(self.written), set(leader.check(f"{HA_SOCKET} xenstore-list /written").split()))

    def check_deferred_release(self, host):
        number = next(self.numbers)
        host.check(f"{lock(number)}; vxs pool locks | grep -w vm{number}")
        host.check("pkill -STOP -x etcd")  # All machines share the test's PID namespace.
        host.refuses(unlock(number), DEFERRED)
        host.check("pkill -CONT -x etcd")
        wait_for_release(host, number)

    def make_leader(self, host):
        host.wait_for(f"vxs pool transfer {host.name} || true; vxs status", "^HA store +leader")

    def test_locks_and_ha_store_keep_working(self):
        *hosts, dead = self.hosts
        a, b, c = hosts
        for number, host in enumerate(self.hosts, 1):
            host.check(lock(number))
            b.wait_for(f"vxs --host {host.name} read /name", f"^{host.name}$")
        dead.power_off()
        for host in hosts:
            host.check("systemctl enable --now vxenstored-ha")
        self.make_leader(a)
        a.check(f"{HA_SOCKET} xenstore-write /first old")
        age_ha_store(a)
        self.check_pool(hosts)

        for host, client in (a, b), (b, a), (c, b):
            install(host, BUILD, SOURCE)
            self.make_leader(host)  # On a standby, the old replicator starts the new daemon.
            self.assertTrue(self.use_pool(host), host.logs())
            with self.load_from(client):
                self.restart_as(host, BUILD)
            self.check_pool(hosts)
            self.check_copies(hosts)

        self.assertEqual(self.count_secrets(), 0)
        a.refuses(lock(4), "in use by vm4 .*on host-d")
        b.wait_for("vxs --host host-d read /name", "^host-d$")
        original = a.check("vxs log /aged/day 2>/dev/null")
        self.assertIn(f"/aged/day {DAYS - 50}", original)
        b.wait_for("vxs --host host-a log /aged/day 2>/dev/null", re.escape(original))
        a.power_off()
        self.assertIn(f"aged{DAYS}", b.check("vxs --host host-a vms"))
        self.assertRegex(b.check("vxs --host host-a log /vm/x"), rf"(?s)\A(?!.*{SECRET}).*vncpasswd")
        self.make_leader(b)
        self.assertEqual(c.check(f"{HA_SOCKET} xenstore-read /first"), "old\n")
        self.check_deferred_release(b)

    def test_downgrade_keeps_locks_and_ha_store(self):
        *hosts, dead = self.hosts
        a, b, c = hosts
        dead.power_off()
        for number, host in enumerate(hosts, 1):
            install(host, BUILD, SOURCE)
            self.restart_as(host, BUILD)
            host.check(f"{lock(number)}; systemctl enable --now vxenstored-ha")
        self.check_copies(hosts)
        self.check_pool(hosts)
        a.check(f"vxs pool add {b.name} {b.address}; scp host-b.join host-b:")

        for host, client in (a, b), (b, a), (c, b):
            with self.load_from(client):
                install(host, OLD_BUILD, OLD_SOURCE)
                self.restart_as(host, OLD_BUILD)
        self.check_pool(hosts)
        self.check_copies(hosts)
        c.wait_for("vxs --repository /var/lib/vxenstored-ha/history.git ls /written", self.written[-1])
        b.check("vxs pool join host-b.join")
        a.refuses(lock(2), "in use by vm2 .*on host-b")
        self.check_deferred_release(a)


if __name__ == "__main__":
    isolate()
    unittest.main()
