#!/usr/bin/python3
"""Tests the disk locks with a hung file server, a hung Xenstore daemon and a restored etcd."""

import os
import unittest

from machines import isolate
from pool_guide_test import PoolTest, lock

NAMES = "/etc/vxenstored/disks"
# A FUSE file system whose server never replies.
HANG = """mkdir hung; exec 7<>/dev/fuse
    mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0 hung hung
    sleep infinity >/dev/null 2>&1 &"""


class LockFaults(PoolTest):
    def setUp(self):
        super().setUp()
        self.a = self.boot("host-a")
        self.follow("Create the pool")

    @unittest.skipUnless(os.path.exists("/dev/fuse"), "needs FUSE")
    def test_hung_file_server_affects_only_its_own_disks(self):
        a = self.a
        a.check(HANG)
        a.check(f"ln -s ~/hung/old.img {NAMES}/old; ln -s hung alias; ln -s ~/alias/x {NAMES}/indirect")
        a.refuses(f"timeout -s KILL 1 stat -L {NAMES}/old || {{ echo $?; false; }}", "137")
        self.assertIn("disk=name-disk1", a.check(lock(1)))
        # /proc stands in for a second server, with a symbolic link that leads to the disk.
        a.check(f"touch image; ln image link; ln -s /proc/self/root$PWD/image {NAMES}/web2")
        self.assertIn("disk=name-web2", a.check(lock(2).replace(f"{NAMES}/disk2", "link")))
        a.refuses(lock(3).replace(f"{NAMES}/", ""), "hung, which does not respond")
        a.check("vxenstored-replicate lock detach vbd/1/51712; vxenstored-replicate lock sync")
        self.assertNotIn("disk1", a.check("vxs pool locks"))
        a.wait_for("vxs pool status", "^1 of 1 host")

    def test_release_is_recorded_but_does_not_depend_on_xenstore(self):
        a = self.a
        for number in (1, 2):
            a.check(f"{lock(number)}; vxenstored-replicate lock detach --saved vbd/{number}/51712")
        self.assertNotIn("cannot record", a.check("vxs pool release host-a --disk name-disk1"))
        self.assertRegex(a.check("vxs log -p /tool/vxenstored/forced-release"),
                         r"host=host-a vm=vm1 disk=name-disk1 state=saved .* fenced=no by=\w+@host-a")
        a.check("kill -STOP $(</run/vxenstored.pid) $(pgrep -P $(</run/vxenstored.pid))")
        self.assertIn("cannot record", a.check("vxs pool release host-a --disk name-disk2"))
        self.assertIn("no disks are locked", a.check("vxs pool locks"))

    def test_removed_machine_does_not_delay_locks(self):
        a = self.a
        for name in ("host-b", "host-c"):
            self.boot(name)
            self.join(a, name)
        b, c = self.machines["host-b"], self.machines["host-c"]
        self.join(a, "host-b")  # Its settings now list host-c.
        c.power_off()
        a.wait_for("vxs pool remove host-c", "no longer in the pool")
        b.check(f"ip neigh replace {c.address} lladdr 2:0:0:0:0:1 $(ip route get {c.address} | grep -o 'dev [^ ]*')")
        b.wait_for("timeout -s KILL 0.95 vxenstored-replicate lock ready; echo prompt", "^prompt")

    def test_live_host_is_not_silent_during_a_restore(self):
        a, b = self.a, self.boot("host-b")
        self.join(a, "host-b")
        b.check(f"{lock(1)}; systemctl disable --now vxenstored-etcd")
        a.check("systemctl disable --now vxenstored-etcd; vxs pool restore --local")
        status = a.wait_for("vxs pool status", "host-b is running").stdout
        self.assertNotRegex(status + a.run("vxs pool vms --host host-b").stdout, "no heartbeat|b .*unreachable")
        a.wait_for("vxs pool status --json", '"state_text":"not joined"')
        a.refuses("vxs pool release host-b --already-fenced", "sending heartbeats.*vxs pool join")
        self.join(a, "host-b")
        a.refuses(lock(1), "in use by vm1 on host-b")

    def test_old_cluster_stays_blocked_while_the_restored_one_is_silent(self):
        a, b, c = self.a, self.boot("host-b"), self.boot("host-c")
        for host in (b, c):
            self.join(a, host.name)
        c.wait_for("vxenstored-replicate lock ready; echo ready", "^ready")
        for host in (b, c):
            host.power_off()
        a.check("vxs pool restore --local")
        # Only host-c's service sees the restored cluster, and the old one has no quorum yet.
        c.power_on()
        a.wait_for("vxs pool status", "host-c is running")

        a.check("kill -STOP $(</run/vxenstored-etcd.pid)")
        b.power_on()
        self.expect_blocked(c)
        a.power_off()
        c.power_off()
        c.power_on()
        self.expect_blocked(c)
        c.wait_for("vxs pool status", r"was\s+last\s+seen")
        self.assertIn("without a lock", c.check(f"{lock(2)} --timeout 1s --override"))

        # The advice for a restored cluster that can never return.
        b.power_off()
        c.check("vxs pool restore --local")
        for host in (a, b):
            c.check(f"vxs pool release {host.name} --already-fenced")
        c.check(lock(1))

    def expect_blocked(self, host):
        result = host.wait_for(f"{lock(1)} --timeout 1s", "^disk=|10.0.0.1:2379 was last seen in another cluster")
        self.assertNotEqual(result.returncode, 0, "the old cluster has granted a lock")


if __name__ == "__main__":
    isolate()
    unittest.main()
