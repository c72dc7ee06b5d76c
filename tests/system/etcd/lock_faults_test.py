#!/usr/bin/python3
"""Tests the disk locks with a hung file server, a hung Xenstore daemon and a restored etcd."""

import os
import re
import unittest

from machines import isolate
from pool_guide_test import HA_SOCKET, PoolTest, lock

NAMES = "/etc/vxenstored/disks"
NEXT_POWER_CUT = "'vxs pool confirm' after the next power cut"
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


class Restores(PoolTest):
    """The rule of docs/explanation/pool-restore.md, on two hosts and a witness."""

    def setUp(self):
        super().setUp()
        self.a, self.b, self.witness = map(self.boot, ["host-a", "host-b", "witness"])
        self.follow("Create the pool")
        self.join(self.a, "host-b")
        self.follow("Add a witness to two hosts")

    def expect_blocked(self, host, reason):
        result = host.wait_for(f"{lock(1)} --timeout 1s", f"^disk=|{reason}")
        self.assertNotEqual(result.returncode, 0, "a lock was granted")

    def expect_lost_quorum(self, host):
        status = host.wait_for("vxs pool status", "etcd has no quorum").stdout
        self.assertEqual(status.count("\n! "), 1, status)
        self.assertIn("'vxs pool restore'", status)
        self.assertNotRegex(status, "replace|remove")
        status = host.wait_for("vxs status --json", "vxs pool restore").stdout
        self.assertEqual(status.count("replication-no-quorum"), 1, status)
        host.wait_for("vxs metrics", 'replication-no-quorum"} 1')

    def test_old_members_neither_lock_nor_serve(self):
        a, b, witness = self.a, self.b, self.witness
        for host in (a, b):
            host.check("systemctl enable --now vxenstored-ha")
        a.wait_for(f"{HA_SOCKET} xenstore-write /value old; echo done", "^done")
        a.check("vxs pool backup pool.backup; systemctl stop vxenstored-ha; rm -r /run/vxenstored-ha/*")
        b.wait_for(f"{HA_SOCKET} xenstore-write /value lost; echo done", "^done")
        b.check("systemctl stop vxenstored-ha")
        for machine in (b, witness):
            machine.power_off()
        self.expect_lost_quorum(a)
        a.check("vxs pool restore pool.backup; systemctl start vxenstored-ha")
        release = "vxs pool release host-b witness --already-fenced"
        recover = "vxs pool recover --accept-loss --from-etcd"
        advice = re.search("'(vxs pool recover.*?)'", a.run("vxs pool status").stdout)[1]
        for command in (advice, recover, "vxs pool release host-b --already-fenced", "vxs pool remove witness",
                        "vxs pool release host-b witness --fence true"):
            a.refuses(command, release)
        a.check(f"{release}; {lock(1)}")
        a.wait_for(recover, "^recovered")
        a.wait_for(f"{HA_SOCKET} xenstore-write /value new; echo done", "^done")
        a.wait_for("vxs pool status", f"{NEXT_POWER_CUT}.*'vxs pool remove witness'")

        a.check("ip link set eth0 down")
        for machine in (b, witness):
            machine.power_on()
        self.expect_blocked(b, "no reply from etcd on host-a")
        for query in ("locks", "vms", "vms --host host-a", "copies"):
            b.refuses(f"vxs pool {query} || {{ echo status $?; false; }}", "may be incomplete.*status 3")
        self.assertEqual(b.run("vxs pool locks --json 2>/dev/null").stdout, "")
        self.assertNotIn("no disks", b.run("vxs pool locks").stdout)
        b.check("vxs pool watch >watch 2>&1 &")
        b.wait_for("cat watch", "may be incomplete")
        b.refuses("vxs pool confirm --restored", "only for a pool with your own etcd")
        self.assertIn("without a lock", b.check(f"{lock(2)} --timeout 1s --override"))
        a.check("ip link set eth0 up")
        self.expect_blocked(b, "another cluster replies on host-a")
        for command in ("confirm", "remove host-a", "add host-c 10.0.0.3"):
            b.refuses(f"vxs pool {command}", "another cluster replies on host-a")
        b.refuses(f"{HA_SOCKET} timeout 3 xenstore-read /value", "")
        self.assertNotIn("as leader", b.check("cat /run/vxenstored-ha.log"))

        self.join(a, "host-b")
        b.refuses(lock(1), "in use by vm1 on host-a")
        self.assertIn("vm1", b.check("vxs pool locks"))
        b.wait_for(f"{HA_SOCKET} xenstore-read /value", "^new$")
        b.wait_for("cat /run/vxenstored-ha.log", "discarding the acknowledged writes")

    def test_pool_continues_after_an_abandoned_restore(self):
        a, b, witness = self.a, self.b, self.witness
        b.check("ip link set eth0 down; vxs pool restore --local; ip link set eth0 up")
        a.wait_for("vxs pool status", "not one cluster")
        self.expect_blocked(b, "waiting for the locks of host-a, witness")
        b.refuses("vxs pool release host-a witness --already-fenced", "sending heartbeats|is running")
        b.power_off()
        a.check(lock(2))
        a.wait_for("vxs pool status", f"{NEXT_POWER_CUT}.*'vxs pool remove host-b'")

        # The witness confirms a host that reboots.
        a.power_off()
        a.power_on()
        a.wait_for(lock(3), "^disk=")

        def cut_power():
            for machine in (a, witness):
                machine.power_off()
            for machine in (a, witness):
                machine.power_on()
        cut_power()
        self.expect_blocked(a, "no reply from etcd on host-b")
        a.wait_for("vxs pool status", "not restored there and then run 'vxs pool confirm'")
        witness.check("vxs pool confirm")
        a.check(f"{lock(4)}; vxs pool remove host-b")
        self.assertNotIn(NEXT_POWER_CUT, a.wait_for("vxs pool status", "^1 of 1 host up, 2 of 2 etcd").stdout)
        cut_power()
        a.wait_for(lock(1), "^disk=")


if __name__ == "__main__":
    isolate()
    unittest.main()
