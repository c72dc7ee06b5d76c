#!/usr/bin/python3
"""Runs the setup commands of docs/how-to/replication.md and high-availability.md as they are written.

Each machine has its own network, mount and UTS namespaces, with the addresses that the guides use.
The first line of each code block names the machines on which it runs. etcd, its unit file and its
user come from Debian's package. Requires root.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

SOURCE = pathlib.Path(__file__).resolve().parents[3]
BUILD = pathlib.Path(os.environ["VXS_BUILD_DIR"])
TIMEOUT = 120
ETCD = {"etcd1": "10.0.0.1", "etcd2": "10.0.0.2", "etcd3": "10.0.0.3"}
HOSTS = {"host-a": "10.0.0.11", "host-b": "10.0.0.12"}
ADMIN = {"admin": "10.0.0.100"}
PLACES = {"# On the administration machine": ADMIN, "# On each etcd machine": ETCD,
          "# On each Xen host": HOSTS, "# On one Xen host, only to seed the store": {}}
HA_SOCKET = "XENSTORED_PATH=/run/vxenstored-ha/socket"


def code_blocks(guide, heading):
    """Returns the shell commands in one section of a guide, without their indentation."""
    text = (SOURCE / "docs/how-to" / guide).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [re.sub(f"(?m)^{indent}", "", block)
            for indent, block in re.findall(r"(?ms)^( *)```sh\n(.*?)^ *```", text)]


class Machine:
    def __init__(self, name, address, directory, bridge):
        self.home = directory / name
        self.home.mkdir()
        (directory / address).symlink_to(name)
        path = [directory / "bin", BUILD / "daemon", BUILD / "replication", BUILD / "tools"]
        self.environment = {key: value for key, value in os.environ.items() if "SAN_" in key} | {
            "PATH": ":".join([*map(str, path), "/usr/sbin:/usr/bin:/sbin:/bin"]),
            "HOME": str(self.home), "VXS_SOURCE_DIR": str(SOURCE)}
        self.process = subprocess.Popen(
            ["unshare", "--mount", "--net", "--uts", "sh", "-ec", f"""
             hostname {name}
             cp -a /etc {self.home}/.etc
             mount --bind {self.home}/.etc /etc
             rm -rf /etc/etcd /etc/vxenstored
             mount -t tmpfs -o mode=755 tmpfs /run
             mount -t tmpfs -o mode=755 tmpfs /var/lib
             echo ready
             exec sleep infinity"""], stdout=subprocess.PIPE)
        with self.process.stdout as output:
            assert output.readline() == b"ready\n"
        link = f"v{self.process.pid}"
        subprocess.run(f"ip link add {link} master {bridge} up type veth peer name eth0 "
                       f"netns {self.process.pid}".split(), check=True)
        self.check(f"ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up")

    def run(self, script):
        """Runs a script. Exported variables persist, as in one shell session."""
        session = 'cd; touch .session; . ./.session; trap "export -p >~/.session" EXIT\n'
        return subprocess.run(
            ["nsenter", "--target", str(self.process.pid), "--mount", "--net", "--uts", "bash", "-ec",
             session + script], env=self.environment, stdin=subprocess.DEVNULL, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT, check=False)

    def check(self, script):
        result = self.run(script)
        assert result.returncode == 0, f"{script}\nfailed on {self.home.name}:\n{result.stdout}"
        return result.stdout

    def wait_for(self, script, pattern):
        """Repeats a script until its output matches, and returns the result."""
        deadline = time.monotonic() + TIMEOUT
        while not re.search(pattern, (result := self.run(script)).stdout, re.MULTILINE):
            assert time.monotonic() < deadline, (
                f"no match for {pattern}:\n{result.stdout}{self.run('tail /run/*.log').stdout}")
            # Delay: the polling interval.
            time.sleep(0.2)
        return result

    def power_off(self):
        self.run("for file in /run/*.pid; do kill -9 $(cat $file) || true; done")
        self.process.kill()
        self.process.wait()


class FirstSteps(unittest.TestCase):
    def setUp(self):
        directory = pathlib.Path(tempfile.mkdtemp(dir="/dev/shm"))
        (directory / "bin").mkdir()
        for program in ("apt", "scp", "systemctl"):
            (directory / "bin" / program).symlink_to(pathlib.Path(__file__).resolve().with_name("fake_system.py"))
        subprocess.run(["ip", "link", "add", directory.name, "up", "type", "bridge"], check=True)
        self.machines = {}
        for name, address in (ADMIN | ETCD | HOSTS).items():
            self.machines[name] = Machine(name, address, directory, directory.name)
            self.addCleanup(self.machines[name].power_off)

    def follow(self, blocks):
        for block in blocks:
            for name, address in PLACES[block.splitlines()[0]].items():
                # The reader adjusts only the line that sets these variables.
                script = re.sub(r"(?m)^name=\S+( address=\S+)?", f"name={name} address={address}", block)
                self.machines[name].check(script)

    def test_documented_steps_give_a_working_pool(self):
        admin, first, second = (self.machines[name] for name in ("admin", *HOSTS))
        for host in (first, second):  # The guide's prerequisite: a running Xenstore daemon.
            host.check("mkdir /run/xenstored; vxenstored --no-fork --xen off "
                       ">/run/vxenstored.log 2>&1 & echo $! >/run/vxenstored.pid")
        self.follow(code_blocks("replication.md", "Set up replication"))
        self.assertEqual(admin.check("etcdctl member list").count("started"), 3)
        admin.wait_for("vxs fleet", r"^host-a +host-a +mirroring .*\nhost-b +host-b +mirroring ")
        self.check_roles(admin, first)
        for name in HOSTS:  # The members of an HA store verify each other's names.
            admin.check(f"openssl verify -CAfile ca.pem -purpose sslserver -verify_hostname {name} {name}.pem")

        self.follow(code_blocks("high-availability.md", "Set up the store"))
        if "host-b" in admin.wait_for("vxs fleet | grep '^ha '", " serving ").stdout:
            first, second = second, first
        first.wait_for(f"{HA_SOCKET} xenstore-write /service/web/primary one && echo done", "^done")
        self.check_monitoring(first, second)
        first.check("systemctl stop vxenstored-ha")
        second.wait_for(f"{HA_SOCKET} xenstore-read /service/web/primary", "^one$")
        stopped = first.run("vxs status")
        self.assertEqual(stopped.returncode, 1)
        self.assertIn("systemctl restart vxenstored-ha", " ".join(stopped.stdout.split()))

    def check_roles(self, admin, host):
        """A host is confined to its own keys, the operator cannot write, and no advice changes that."""
        listing = host.run("vxs fleet")
        self.assertEqual(listing.returncode, 3)
        self.assertRegex(listing.stdout, "permission denied for /vxs/.*operator's certificate")
        self.assertNotIn("grant-permission", listing.stdout)
        for machine, name in ((host, "host-b"), (admin, "host-c")):
            machine.check(f"XENSTORED_RUNDIR=/run/other vxenstored-replicate --name {name} mirror "
                          ">/run/other.log 2>&1 & echo $! >/run/other.pid")
            log = machine.wait_for("cat /run/other.log", f"permission denied for /vxs/store/{name}/").stdout
            self.assertEqual(set(re.findall(r"--prefix=true \w+ ([^']*)", log)), {f"/vxs/store/{name}/"})
            machine.check("kill -9 $(cat /run/other.pid); rm /run/other.pid")

    def check_monitoring(self, leader, standby):
        """The plain commands and the shipped unit cover the HA store, with a host's own permissions."""
        name = leader.home.name
        status = standby.wait_for("vxs status", rf"^HA store +standby, leader {name}, term \d+, etcd ok, lag")
        self.assertEqual(status.returncode, 0, status.stdout)
        collect = ("systemctl start vxenstored-exporter; bash -c 'exec 3<>/dev/tcp/127.0.0.1/9817 && "
                   r"""printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3'""")
        for machine, is_leader in ((leader, 1), (standby, 0)):
            metrics = machine.wait_for(collect, r'^vxenstored_etcd_database_bytes{store="ha"} [1-9]').stdout
            self.assertIn('\nvxenstored_up 1\nvxenstored_up{store="ha"} 1\n', metrics)
            self.assertIn(f'\nvxenstored_ha_is_leader{{store="ha"}} {is_leader}\n', metrics)
        for command in ("vxs --state-dir /var/lib/vxenstored-ha log /service", f"{HA_SOCKET} vxs log /service"):
            self.assertRegex(leader.check(command), r"(?s)\A(?!.*stale).*/service/web/primary")
            self.assertRegex(standby.run(command).stdout, f"may be stale.*run this command on {name}")

    def test_members_that_kept_the_packages_cluster_are_refused(self):
        """With the default data directory, there are three clusters, all with the same cluster ID."""
        blocks = code_blocks("replication.md", "Set up replication")
        self.follow(re.sub(r"ETCD_DATA_DIR=.*\n", "", block) for block in blocks if "etcdctl" not in block)
        self.follow(block for block in code_blocks("high-availability.md", "Set up the store")
                    if "etcdctl" not in block)
        for name in HOSTS:
            for unit in ("vxenstored-replicate", "vxenstored-ha"):
                self.machines[name].wait_for(f"cat /run/{unit}.log", "not one cluster.*both have the member ID")
        for address in ETCD.values():
            self.machines["admin"].wait_for(
                f"etcdctl --endpoints https://{address}:2379 --cacert ca.pem --cert root.pem --key root.key "
                "get --prefix / && echo end", r"\Aend\n")


if __name__ == "__main__":
    if os.getpid() != 1:
        if subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "true"], check=False).returncode:
            print("SKIP: missing privilege: CAP_SYS_ADMIN")
            sys.exit(77)
        for program, package in {"etcd": "etcd-server", "etcdctl": "etcd-client", "ip": "iproute2",
                                 "openssl": "openssl", "xenstore-ls": "xenstore-utils"}.items():
            if not shutil.which(program):
                print(f"SKIP: missing package: {package}")
                sys.exit(77)
        # All processes, mounts and links disappear with these namespaces.
        os.execvp("unshare", ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc",
                              sys.executable, "-B", *sys.argv])
    subprocess.run("mount -t tmpfs tmpfs /dev/shm".split(), check=True)
    unittest.main()
