#!/usr/bin/python3
"""Runs the commands of docs/how-to/pool.md as they are written, on simulated machines.

ctest runs the classes Guide and NewCa. `tests/long pool-setup` runs the others, and
`tests/long etcd-3.5` runs all of them on that version.
"""

import itertools
import os
import pathlib
import re
import shutil
import unittest
import uuid

from machines import Machine, create_network, isolate
from programs import SOURCE

ADDRESSES = {f"host-{letter}": f"10.0.0.{number}" for number, letter in enumerate("abcde", 1)} | {
    "witness": "10.0.0.9"}
HA_SOCKET = "XENSTORED_PATH=/run/vxenstored-ha/socket"
POOL = "/etc/vxenstored/pool"
ROOT = f"sh -c '. {POOL}/admin/etcdctl.sh; exec etcdctl \"$@\"' -"
HOST = f"etcdctl --endpoints https://10.0.0.1:2379 --cacert {POOL}/ca.pem --cert {POOL}/host.pem --key {POOL}/host.key"
HOST_TLS = f"openssl s_client -CAfile {POOL}/ca.pem -cert {POOL}/host.pem -key {POOL}/host.key"
FILES = "find /etc/vxenstored ~/* -type f -exec md5sum {} + 2>&1 | sort; ls /var/lib /run/*.pid"
EXPIRE = f"""cd {POOL}
    for name in host admin/root etcd/member; do
      openssl x509 -in $name.pem -key $name.key -x509toreq -copy_extensions copy -out request
      openssl x509 -req -in request -copy_extensions copy -CA ca.pem -CAkey admin/ca.key -days -1 -out $name.pem
    done"""


def lock(number):
    """Returns the command with which the hotplug script locks the disk of a VM."""
    disk = f"/etc/vxenstored/disks/disk{number}"
    return (f"touch {disk}; vxenstored-replicate lock attach {disk} --device vbd/{number}/51712 "
            f"--domid {number} --vm vm{number} --uuid 8d3f2a10-0000-4000-8000-{number:012}")


def copy_of(host):
    return f"-R /var/lib/vxenstored-copies/{host.name}.git"


class PoolTest(unittest.TestCase):
    def setUp(self):
        self.directory = create_network()
        self.addCleanup(shutil.rmtree, self.directory)
        self.machines = {}

    def boot(self, name):
        """Returns a newly installed machine with a running Xenstore daemon."""
        shutil.rmtree(self.directory / name, ignore_errors=True)
        machine = self.machines[name] = Machine(name, ADDRESSES[name], self.directory)
        self.addCleanup(machine.power_off)
        machine.start_xenstore()
        return machine

    def power_off(self, name):
        self.machines.pop(name).power_off()

    def follow(self, heading):
        """Runs the commands in one section of the guide."""
        guide = (SOURCE / "docs/how-to/pool.md").read_text()
        section = guide.split(f"## {heading}\n")[1].split("\n##")[0]
        parts = re.findall(r"(?ms)^# On ([^\n]*)\n(.*?)(?=^# On |^```)", section)
        self.assertTrue(parts, heading)
        for place, script in parts:
            for name in self.machines if place == "each host" else [place]:
                # The shell's -e option ignores a failure on the left of &&.
                self.machines[name].check(script.replace(" && ", "\n"))

    def add(self, admin, name, options=""):
        admin.check(f"vxs pool add {name} {ADDRESSES[name]} {options}; scp {name}.join {name}:")

    def join(self, admin, name, options=""):
        self.add(admin, name, options)
        return self.machines[name].check(f"vxs pool join {name}.join")

    def expect_one_expiry(self):
        """All certificates last as long as the CA."""
        dates = self.machines["host-a"].check(
            f"find {POOL} -name '*.pem' -exec openssl x509 -noout -enddate -in {{}} ';'").splitlines()
        self.assertEqual(dates, dates[:1] * 4)
        self.assertGreater(int(dates[0].split()[-2]), 2050)

    def expect_voters(self, admin, count):
        admin.wait_for(f"{ROOT} member list", rf"\A(.*, started, .*, false\n){{{count}}}\Z")

    def expect_healthy(self, host):
        host.wait_for("vxs pool status; echo healthy", "^healthy$")

    def expect_copy(self, holder, host):
        """Waits until a new write on `host` is in the holder's own copy."""
        value = uuid.uuid4().hex
        host.check(f"xenstore-write /copied {value}")
        holder.wait_for(f"vxs {copy_of(host)} log -n 1 /copied", value)

    def expect_closed_link(self, source, target, observer):
        """Closes one direction of a link between two etcd members, and opens it again."""
        rule = f"to {target.address} dport 2380 prohibit"
        observer.check("echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")  # as for keepalived
        source.check(f"ip rule add {rule}")
        status = observer.wait_for("vxs pool", f"warning: .*{source.name} cannot connect to the peer.* {target.name}")
        self.assertEqual(status.returncode, 1)
        source.check(f"ip rule del {rule}")

    def accepts(self, client, credentials, server, port):
        """Returns whether a port answers a client with these credentials, which trusts any server."""
        return client.run(f"""python3 -c 'if True:
            import socket, ssl
            tls = ssl._create_unverified_context(certfile="{credentials}.pem", keyfile="{credentials}.key")
            tls.set_alpn_protocols(["http/1.1" if {port} < 2390 else "h2"])
            stream = tls.wrap_socket(socket.create_connection(("{server.address}", {port})))
            if {port} < 2390:  # a gRPC server sends first
                stream.sendall(b"GET /version HTTP/1.0\\r\\n\\r\\n")
            assert stream.recv(1)'""").returncode == 0

    def intrude(self, admin):
        """Keeps a copy of the credentials, and leaves a back door of each kind."""
        admin.check(f"""cp -a {POOL} stolen
            {ROOT} user add --no-password -- '-x y'; {ROOT} user grant-role -- '-x y' root
            {ROOT} role add extra; {ROOT} user grant-role {admin.name} root
            {ROOT} role grant-permission {admin.name} --prefix readwrite /
            echo secret | {ROOT} user passwd root --interactive=false""")

    def expect_intruder_is_out(self, admin, servers, ports=(2379, 2380)):
        for server, port in itertools.product(servers, ports):
            stem = {2379: "admin/root", 2380: "etcd/member"}.get(port, "host")
            self.assertTrue(self.accepts(admin, f"{POOL}/{stem}", server, port), (server.name, port))
            self.assertFalse(self.accepts(admin, f"stolen/{stem}", server, port), (server.name, port))
        self.assertNotRegex(admin.check(f"{ROOT} user list; {ROOT} role list"), "x y|extra|join")
        host = HOST.replace("10.0.0.1", admin.address)
        admin.refuses(f"{host} put /other x", "permission denied")
        admin.refuses(f"{host} --user root:secret put /other x", "authentication failed")

    def private_keys(self, *machines):
        return {key for machine in machines for key in machine.check(
            f"find {POOL} -name '*.key' -exec md5sum {{}} + | cut -c -32").split()}


class Guide(PoolTest):
    def test_pool_is_set_up_and_maintained(self):
        a, b, c = map(self.boot, ["host-a", "host-b", "host-c"])
        self.follow("Create the pool")
        self.follow("Add a host")
        self.expect_voters(a, 3)
        self.expect_healthy(c)
        self.expect_copy(c, a)
        self.check_roles(b)
        self.expect_closed_link(b, c, a)
        a.check("systemctl enable --now vxenstored-ha")
        a.wait_for(f"{HA_SOCKET} xenstore-write /service/web/primary one; echo done", "^done")
        b.check("systemctl enable --now vxenstored-ha")
        b.wait_for(f"{HA_SOCKET} xenstore-read /service/web/primary", "^one$")
        self.check_monitoring(a, b)

        serial = f"{HOST_TLS} -connect 10.0.0.1:2379 2>/dev/null | openssl x509 -noout -serial"
        before = b.check(serial)
        self.expect_one_expiry()
        self.follow("Renew the certificates")
        self.expect_one_expiry()
        self.assertNotEqual(b.check(serial), before)
        self.follow("Back up the pool")
        self.assertEqual(b.check("stat -c %a pool.backup"), "600\n")
        b.refuses("vxs pool restore pool.backup", "etcd is still running on 10.0.0.1")
        a.refuses("vxs pool restore --local", "etcd is still running on 10.0.0.2")
        a.check("systemctl stop vxenstored-ha")
        a.refuses("vxs status", r"systemctl\s+restart\s+vxenstored-ha")
        b.wait_for(f"{HA_SOCKET} xenstore-read /service/web/primary", "^one$")

    def check_roles(self, host):
        host.check(f"{HOST} get --prefix /vxs/")
        for command in ("put /vxs/pool/member/x y", "put /vxs/vm/host-a/x y", "put /vxs/host/host-a/x y",
                        "put /vxs/store/host-bb/x y", "get /other", "member remove 1", "auth disable"):
            host.refuses(f"{HOST} {command}", "permission denied")
        peer = r"printf 'GET /members HTTP/1.0\r\n\r\n' | " + f"{HOST_TLS} -quiet -connect 10.0.0.1:2380"
        self.assertIn("peerURLs", host.run(peer.replace("/host.", "/etcd/member.")).stdout)
        self.assertNotIn("peerURLs", host.run(peer).stdout)
        self.assertEqual(host.check(f"find {POOL} -name '*.key' -perm /077 -printf '%P %g %m'"),
                         "etcd/member.key etcd 640")

    def check_monitoring(self, leader, standby):
        """The plain commands and the shipped unit cover the HA store, with a host's own permissions."""
        name = leader.home.name
        standby.wait_for("vxs status", "^No problems found")
        status = standby.wait_for("vxs status", rf"^HA store +standby, leader {name}, term \d+, etcd ok, lag")
        self.assertEqual(status.returncode, 0, status.stdout)
        collect = ("systemctl start vxenstored-exporter; bash -c 'exec 3<>/dev/tcp/127.0.0.1/9817 && "
                   r"""printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3'""")
        for machine, is_leader in ((leader, 1), (standby, 0)):
            metrics = machine.wait_for(collect, r"^vxenstored_etcd_database_bytes\S* [1-9]").stdout
            self.assertIn('\nvxenstored_up 1\nvxenstored_up{store="ha"} 1\n', metrics)
            self.assertIn(f'\nvxenstored_ha_is_leader{{store="ha"}} {is_leader}\n', metrics)
        for command in ("vxs --state-dir /var/lib/vxenstored-ha log /service", f"{HA_SOCKET} vxs log /service"):
            self.assertRegex(leader.check(command), r"(?s)\A(?!.*stale).*/service/web/primary")
            standby.wait_for(command, "(?s)note: the copy of the HA store is .*/service/web/primary")


class NewCa(PoolTest):
    def test_ca_is_replaced_while_a_host_is_down(self):
        a, b, c = map(self.boot, ["host-a", "host-b", "host-c"])
        self.follow("Create the pool")
        self.join(a, "host-b")
        self.join(a, "host-c")
        self.check_used_join_files(a, c)
        a.check(f"{lock(1)}; {lock(4)}; vxenstored-replicate lock detach --saved vbd/4/51712")
        c.check(lock(3))
        for host in (b, c):
            host.check("systemctl enable --now vxenstored-ha")
        c.wait_for(f"{HA_SOCKET} xenstore-write /value one; echo done", "^done")
        self.intrude(b)
        b.wait_for(f"{ROOT} member add intruder --learner --peer-urls https://10.0.0.77:2380", "added to")
        keys, locks = self.private_keys(a, b, c), b.check(f"{ROOT} get --prefix /vxs/lock/disk/")
        a.power_off()

        self.follow("Replace the CA")
        self.assertEqual(b.check(f"{ROOT} get --prefix /vxs/lock/disk/"), locks)
        c.check(lock(2))
        c.refuses(lock(1), "in use by vm1 on host-a")
        for host in (b, c):
            host.wait_for(f"{HA_SOCKET} xenstore-read /value", "^one$")
        self.expect_intruder_is_out(b, [b, c], [2379, 2380, 2390, 2391])
        self.expect_copy(b, c)
        a.power_on()
        self.join(b, "host-a")
        self.expect_voters(a, 3)
        a.refuses(lock(3), "in use by vm3 on host-c")
        a.check(f"{lock(4)} --restore")
        self.assertFalse(keys & self.private_keys(a, b, c))

    def check_used_join_files(self, admin, host):
        self.assertNotIn("PRIVATE KEY", host.check("cat host-c.join"))
        self.assertNotRegex(admin.check("cat host-c.join"), r"(ca|root|member|host)\.key")
        admin.check("scp host-c.join host-c:")
        # Without the installed credentials, the administrator's copy is useless.
        host.refuses(f"unshare -m sh -c 'mount -t tmpfs none {POOL}/admin; vxs pool join host-c.join'", "has been used")
        self.assertNotIn("join", admin.check(f"{ROOT} user list; {ROOT} get --prefix /vxs-"))


class Failures(PoolTest):
    def set_up_pool(self):
        hosts = list(map(self.boot, ["host-a", "host-b", "host-c"]))
        self.follow("Create the pool")
        self.follow("Add a host")
        for host in hosts:
            # All etcd members share the CPUs of one machine, so they can be slow.
            host.check("printf '[ha-store]\\nttl = \"5s\"\\n' >/etc/vxenstored/vxenstored.toml")
            host.check("systemctl enable --now vxenstored-ha")
        hosts[0].wait_for(f"{HA_SOCKET} xenstore-write /value one; echo done", "^done")
        return hosts

    def test_pool_outlives_its_first_host(self):
        a, b, c = self.set_up_pool()
        self.expect_healthy(a)
        a.check(lock(1))
        a.wait_for("vxs pool status", "warning: .*that VM is not running")  # must not stall the upgrade
        self.follow("Upgrade the pool")
        a.check("vxenstored-replicate lock detach vbd/1/51712")
        self.expect_healthy(a)
        a.check(lock(1))
        self.follow("Free space in etcd")
        b.refuses("vxs pool remove host-c", "it is sending heartbeats")
        self.power_off("host-a")
        b.refuses("vxs pool remove host-a", "holds disk locks.*vxs pool release host-a")
        c.check("systemctl stop vxenstored-replicate")
        b.refuses("vxs pool remove host-c", "etcd would lose its quorum")
        c.check("systemctl start vxenstored-replicate")
        # These machines have no domains, and `vxs pool vms` fails if it finds no VM.
        b.check(f"""{ROOT} put /vxs/vm/host-a/8d3f2a10-0000-4000-8000-000000000001 '{{"name":"vm1"}}'""")
        self.follow("When a host dies")
        d = self.boot("host-d")
        self.follow("Replace a host")
        self.expect_voters(d, 3)
        self.expect_healthy(d)
        d.check(lock(1))
        d.check("systemctl enable --now vxenstored-ha")
        d.wait_for(f"{HA_SOCKET} xenstore-read /value", "^one$")
        self.expect_copy(d, c)
        self.follow("Remove a host")
        d.wait_for("vxs pool copies", "^host-c +host-d +removed")
        self.assertIn("/copied", d.check(f"vxs {copy_of(c)} log /copied"))
        self.expect_voters(d, 2)
        self.join(d, "host-c")
        c.refuses(lock(1), "host-d")

    def test_restore_keeps_the_locks_and_writes_that_the_backup_lacks(self):
        a, b, c = self.set_up_pool()
        self.follow("Back up the pool")
        a.check(f"{lock(1)}; systemctl stop vxenstored-replicate")  # delays its report
        c.check(f"{lock(3)}; {HA_SOCKET} xenstore-write /value two")
        self.follow("Restore the pool")
        b.refuses(lock(1), "host-a")
        b.refuses(lock(2), "host-a")
        b.refuses("vxs pool remove host-a", "locks are unknown")
        self.join(b, "host-a")
        b.wait_for(lock(2), "^disk=")
        b.refuses(lock(1), "host-a")
        b.refuses(lock(3), "host-c")
        b.wait_for(f"{HA_SOCKET} xenstore-read /value", "^two$")
        a.check("test -d /var/lib/vxenstored-etcd.old1/member")
        self.expect_copy(a, c)

    def test_last_survivor_continues_from_its_own_data(self):
        _, b, c = self.set_up_pool()
        c.check(lock(3))
        self.power_off("host-a")
        self.power_off("host-c")
        self.assertIn("cannot check that etcd is stopped on 10.0.0.3", b.check("vxs pool restore --local"))
        b.refuses("vxs pool release host-a --already-fenced", "release host-a host-c --already-fenced")
        b.refuses(lock(3), "host-c")
        b.check("vxs pool release host-a host-c --already-fenced")
        b.wait_for(lock(3), "^disk=")
        b.check("vxs pool remove host-a; vxs pool remove host-c")
        self.boot("host-a")
        b.check("ip neighbour flush all")
        self.join(b, "host-a")
        self.machines["host-a"].refuses(lock(3), "host-b")

    def test_backup_is_restored_on_a_new_machine(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        a.check("vxs pool backup pool.backup; scp pool.backup host-b:")
        self.join(a, "host-b", "--no-etcd")
        b.check(f"{lock(2)}; systemctl stop vxenstored-replicate; test ! -e {POOL}/admin")
        b.refuses("vxs pool renew", "vxs pool add host-b 10.0.0.2")
        self.power_off("host-a")
        a = self.boot("host-a")
        b.check("scp pool.backup host-a:; ip neighbour flush all")
        a.refuses("head -c 9000 pool.backup >short; vxs pool restore short", "not a complete backup")
        a.refuses("sed s/address=/addrexx=/ pool.backup >bad; vxs pool restore bad", "sha256")
        a.check("vxs pool restore pool.backup --added host-b=10.0.0.2")
        a.refuses(lock(2), "host-b")
        b.refuses("vxs pool join host-b.join", "predates a restore")
        self.join(a, "host-b", "--etcd")
        self.expect_voters(b, 2)
        a.wait_for(lock(1), "^disk=")
        a.refuses(lock(2), "host-b")

    def test_backup_does_not_bring_back_a_replaced_ca(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        self.join(a, "host-b", "--no-etcd")
        b.check(lock(2))
        self.intrude(a)
        a.check("vxs pool backup pool.backup; scp pool.backup host-b:; vxs pool replace-ca")
        a.check("vxs pool restore pool.backup")
        self.expect_intruder_is_out(a, [a])
        self.join(a, "host-b")
        # A new machine has only the backup's CA.
        self.power_off("host-a")
        a = self.boot("host-a")
        b.check("scp pool.backup host-a:")
        self.assertIn("replace it again", a.check(f"vxs pool restore pool.backup; cp -a {POOL} stolen"))
        self.add(a, "host-b")
        b.refuses("vxs pool join host-b.join", "has been replaced.*vxs pool replace-ca")
        a.check("vxs pool replace-ca")
        a.refuses("vxenstored-replicate lock ready", "waiting for the locks of host-b")
        self.join(a, "host-b")
        self.expect_intruder_is_out(a, [a])
        a.wait_for(lock(1), "^disk=")
        a.refuses(lock(2), "host-b")

    def test_failed_join_leaves_the_quorum_and_the_next_join_unaffected(self):
        a, b, witness = map(self.boot, ["host-a", "host-b", "witness"])
        self.follow("Create the pool")
        self.add(a, "host-b")
        b.check("ip rule add dport 2380 prohibit")
        b.refuses("vxs pool join host-b.join --timeout 5", "TCP port 2380")
        self.expect_voters(a, 1)
        a.check(lock(1))
        self.follow("Add a witness to two hosts")
        b.check("ip rule del dport 2380 prohibit; vxs pool join host-b.join")
        witness.refuses(f"{HOST} put /vxs/lock/x y", "permission denied")
        self.expect_copy(witness, b)
        for source, target, observer in itertools.permutations([a, b, witness]):
            self.expect_closed_link(source, target, observer)
        # Probes that reach etcd log about 20 of these lines. A client that gives up under load logs one.
        rejected = witness.check("grep 'rejected connection' /run/vxenstored-etcd.log || true")
        self.assertLess(rejected.count("EOF"), 5, rejected)
        # The first host must not create an empty cluster when it loses its data.
        a.check("systemctl stop vxenstored-etcd; rm -r /var/lib/vxenstored-etcd")
        a.check("systemctl start vxenstored-etcd")
        a.wait_for("systemctl is-active vxenstored-etcd", "inactive")
        a.refuses("vxs pool create 10.0.0.1", "already belongs to a pool")
        a.refuses("vxs pool restore --local", "has no data")
        self.join(witness, "host-a")
        self.expect_voters(a, 3)
        b.refuses(lock(1), "host-a")

    def test_silent_host_is_not_released_while_its_etcd_responds(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        self.join(a, "host-b")
        b.check(f"{lock(1)}; systemctl stop vxenstored-replicate")
        a.refuses("vxs pool release host-b --already-fenced", "its etcd member responds")
        b.check(EXPIRE)  # etcd keeps its quorum through the existing connections
        a.wait_for("vxs pool status", "host-b is unavailable: certificate has expired")
        a.refuses("vxs pool release host-b --already-fenced", "its etcd member responds")
        self.assertIn("Released", a.check("vxs pool release host-b --fence true"))


class Variants(PoolTest):
    def test_refusals_and_dry_runs_change_nothing(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Prerequisites")
        a.check("etcdctl put existing data")
        self.follow("Create the pool")
        self.add(a, "host-b")
        b.check("sed 's,invitation.key,admin/ca.key,' host-b.join >old.join")
        keys = f"{ROOT} get --prefix /vxs/pool/; {ROOT} member list; {ROOT} user list"
        before = a.check(FILES), b.check(FILES), a.check(keys)
        for host, command in ((a, "add host-c 10.0.0.3"), (a, "remove host-b"), (a, "renew"), (a, "backup x"),
                              (a, "restore --local"), (a, "replace-ca"),
                              (b, "create 10.0.0.2"), (b, "join host-b.join")):
            self.assertRegex(host.check(f"vxs pool {command} --dry-run"), r"(?s)\[1/.*nothing was changed")
        for host, command, message in (
                (a, "add root 10.0.0.3", "reserved"), (a, "add a/b 10.0.0.3", "invalid name"),
                (a, "add c 127.0.0.1", "invalid address"), (a, "add c 10.0.0.2", "already has host-b"),
                (a, "add HOST-B 10.0.0.3", "already has host-b"), (a, "remove host-a", "it is this machine"),
                (a, "remove c", "not in the pool"), (a, "join host-b.join", "already host-a"),
                (a, "backup host-b.join", "other contents"), (b, "create 10.0.0.1", "not an address of this"),
                (b, "join /etc/passwd", "not a complete join file"), (b, "join x", "No such file"),
                (b, "join old.join", "unsupported release.*vxs pool add"), (b, "add c 10.0.0.3", "not set up")):
            host.refuses(f"vxs pool {command}", message)
        self.assertEqual((a.check(FILES), b.check(FILES), a.check(keys)), before)
        self.assertIn("data", a.check("etcdctl get existing"))

        holder = "boot=1 host=host-b id=1 uuid=1 since=1 state=running vm=x"
        for value, message in ((holder, "holds disk locks"), ("an unknown line", "malformed")):
            a.check(f"{ROOT} put /vxs/lock/disk/x '{value}'")
            a.refuses("vxs pool remove host-b", message)
        a.check(f"{ROOT} del /vxs/lock/disk/x")
        self.assertIn("vxs pool replace-ca", a.check("vxs pool remove host-b"))
        b.refuses("vxs pool join host-b.join", "the removal of host-b")
        b.check("printf 'ETCD_%s_CLIENT_URLS=http://0.0.0.0:2379\n' LISTEN ADVERTISE >/etc/default/etcd; "
                "systemctl restart etcd")
        b.refuses("vxs pool create 10.0.0.2", "another etcd")
        b.check("systemctl stop etcd; vxs pool create 10.0.0.2")
        b.refuses("vxs pool join host-b.join", "another pool")

    def test_host_is_registered_by_hand(self):
        a, e = map(self.boot, ["host-a", "host-e"])
        self.follow("Create the pool")
        a.check(f""". {POOL}/admin/etcdctl.sh
            openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=host-e -addext subjectAltName=DNS:host-e \\
              -CA {POOL}/ca.pem -CAkey {POOL}/admin/ca.key -keyout host.key -out host.pem
            scp {POOL}/ca.pem host.pem host.key host-e:""")
        e.check("mv ca.pem host.pem host.key /etc/vxenstored")
        self.follow("Use your own etcd and CA")
        a.wait_for("vxs pool", "^host-e +up ")
        e.check(lock(1))
        self.assertEqual(*(sorted(a.check(f"etcdctl role get {name}").replace(name, "").splitlines())
                           for name in self.machines))
        e.refuses("vxs pool create 10.0.0.5", "already sets 'etcd'")

    @unittest.skipUnless("VXS_OLD_BUILD_DIR" in os.environ, "needs a build of 0.6.0")
    def test_pool_of_the_previous_release_keeps_its_copies_and_gets_a_new_ca(self):
        old = pathlib.Path(os.environ["VXS_OLD_BUILD_DIR"]).absolute()
        a, b, witness = machines = list(map(self.boot, ["host-a", "host-b", "witness"]))
        for machine in machines:
            machine.check(f"export NEW_PATH=$PATH PATH={old}/tools:{old}/replication:$PATH")
        self.follow("Create the pool")
        self.join(a, "host-b")
        self.follow("Add a witness to two hosts")
        a.check("vxs pool backup pool.backup")
        self.add(a, "host-b")  # The new version must accept this file.
        b.check(lock(2))
        for machine in machines:
            machine.check("PATH=$NEW_PATH")
        self.follow("Upgrade the pool")
        self.expect_copy(witness, b)
        self.assertNotIn("PRIVATE KEY", b.check("vxs pool join host-b.join; cat host-b.join"))

        self.intrude(a)
        a.check("vxs pool replace-ca")
        self.join(a, "host-b")
        self.join(a, "witness")
        self.expect_intruder_is_out(a, machines, [2379, 2380, 2391])
        a.refuses(lock(2), "in use by vm2 on host-b")
        self.expect_closed_link(witness, b, a)
        for machine in machines:
            machine.check("systemctl disable --now vxenstored-etcd")
        a.check("vxs pool restore pool.backup")
        self.expect_intruder_is_out(a, [a])

    def test_ipv6_pool_grows_and_shrinks(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        a.check("ip address add fd00::1/64 dev eth0 nodad; vxs pool create fd00::1")
        a.check("vxs pool add host-b fd00:0::2; scp host-b.join host-b:")
        b.check("ip address add fd00::2/64 dev eth0 nodad; vxs pool join host-b.join")
        a.check("systemctl stop vxenstored-replicate")
        b.check("vxs pool remove host-a")
        b.wait_for(lock(1), "^disk=")

    def test_expired_certificates_are_renewed(self):
        a = self.boot("host-a")
        self.follow("Create the pool")
        a.check(f"{EXPIRE}; systemctl restart vxenstored-etcd vxenstored-replicate")
        a.refuses("vxs pool backup x", "expired.*vxs pool renew")
        self.follow("Renew the certificates")
        a.wait_for("vxs pool", "^host-a +up ")
        self.expect_one_expiry()


class Ports(PoolTest):
    def test_services_listen_only_at_a_local_address(self):
        a = self.boot("host-a")
        self.follow("Create the pool")
        a.check("systemctl enable --now vxenstored-ha")

        def expect(*addresses):
            a.wait_for("ss -Hltn | grep -o '[^ ]*:239[01] ' | sort -t: -k2 | xargs",
                       "^" + re.escape("{}:2390 {}:2391".format(*addresses)) + "$")
        expect("10.0.0.1", "10.0.0.1")
        # An address that is translated, or has yet to be assigned.
        a.check(f"{ROOT} put /vxs/pool/member/host-a 'address=10.0.1.1 etcd=yes'")
        a.wait_for(r"ss -Hltn | grep -cE ' (\*|0.0.0.0):239[01] '", "^2$")
        a.check("ip address add 10.0.1.1/24 dev eth0")
        expect("10.0.1.1", "10.0.1.1")
        a.check("""printf '[ha-store]\\nlisten = "0.0.0.0"' >/etc/vxenstored/vxenstored.d/20-listen.toml
                   systemctl restart vxenstored-ha""")
        expect("0.0.0.0", "10.0.1.1")


class Interruptions(PoolTest):
    def complete(self, host, command, invariant=lambda: None):
        """Runs a command repeatedly, killing it one change later each time, until it succeeds."""
        host.check("rm -f .changes")
        script, kills = f"python3 -B {SOURCE}/tests/system/etcd/interrupt_setup.py .changes {command}", 0
        while (result := host.run(script)).returncode == 137:
            kills += 1
            invariant()
        if not (command.startswith("remove") and "not in the pool" in result.stdout):
            self.assertEqual(result.returncode, 0, result.stdout + host.logs())
        self.assertGreater(kills, 0)
        print(f"{command}: killed {kills} times", flush=True)

    def test_setup_resumes_after_every_change(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.complete(a, "create 10.0.0.1")
        self.complete(a, "add host-b 10.0.0.2")
        a.check("scp host-b.join host-b:")
        self.complete(b, "join host-b.join", lambda: a.check(f"{ROOT} put quorum yes"))
        self.expect_voters(a, 2)
        self.expect_copy(b, a)
        self.complete(a, "renew", lambda: a.check(f"{HOST} get /vxs/"))
        self.complete(a, "backup pool.backup")

    def test_replacement_of_the_ca_resumes_after_every_change(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        self.join(a, "host-b")
        b.check(lock(2))
        self.intrude(a)
        keys = self.private_keys(a, b)
        self.complete(a, "replace-ca")
        a.check(lock(1))
        a.refuses(lock(2), "in use by vm2 on host-b")
        self.add(a, "host-b")
        self.complete(b, "join host-b.join")
        self.expect_voters(a, 2)
        self.expect_intruder_is_out(a, [a, b])
        self.assertFalse(keys & self.private_keys(a, b))
        self.assertEqual(b.check("grep -rl 'PRIVATE KEY' --exclude-dir '.?*' . || true"), "")

    def test_replacement_of_the_ca_resumes_after_a_power_cut(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        self.join(a, "host-b")
        # These are the command's first two steps.
        a.check(f"{ROOT} user delete host-a; {ROOT} user delete host-b")
        a.wait_for(f"{ROOT} member remove $({ROOT} member list | grep host-b | cut -d, -f1)", "removed")
        a.check(f"{ROOT} put quorum yes")  # etcd saves its commit index only with the next entry.
        for host in (a, b):
            host.power_off()
        a.power_on()
        a.refuses("vxs pool replace-ca", "'vxs pool confirm'")
        a.check(f"vxs pool confirm; vxs pool replace-ca; {lock(1)}")

    def test_recovery_resumes_after_every_change(self):
        a, b = map(self.boot, ["host-a", "host-b"])
        self.follow("Create the pool")
        self.join(a, "host-b")
        a.check(f"{ROOT} put quorum yes")
        b.check("systemctl stop vxenstored-replicate vxenstored-etcd")
        self.complete(a, "restore --local",
                      lambda: a.refuses("vxenstored-replicate lock --timeout 300ms ready", "etcd|host-b"))
        self.join(a, "host-b")
        a.wait_for(lock(1), "^disk=")
        b.check("systemctl stop vxenstored-replicate")
        self.complete(a, "remove host-b")
        self.expect_voters(a, 1)
        self.assertEqual(a.check(f"{ROOT} user list; {ROOT} get quorum").split(), ["host-a", "root", "quorum", "yes"])


if __name__ == "__main__":
    isolate()
    unittest.main()
