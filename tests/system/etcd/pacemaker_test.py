#!/usr/bin/python3
"""Tests ocf:vxenstored:Xen with real corosync, Pacemaker and etcd, on simulated hosts.

The commands of docs/how-to/restart-vms.md set up each cluster. This process plays xl and the power
switch, so it sees every moment at which a VM has two writers. Without arguments, it runs all tests,
several at a time. `tests/long pacemaker` does that.
"""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import shutil
import socketserver
import subprocess
import sys
import threading
import time
import unittest
import uuid

from machines import create_network, isolate
from procedures.xen_host import VMS, XenHost, report
from programs import BUILD, SOURCE

TIMEOUT = 400  # Pacemaker may first finish a refused start on each survivor.
PARALLEL_TESTS = 4
CONTROL = "/dev/shm/control"
# Runs as xl and as fence_ipmilan, and passes its arguments to Cluster.serve().
CLIENT = f"""#!/usr/bin/python3 -S
import json, os, socket, sys
program = os.path.basename(sys.argv[0])
arguments = sys.argv[1:] or sys.stdin.read().split()
with socket.socket(socket.AF_UNIX) as server:
    server.connect("{CONTROL}")
    server.sendall(json.dumps([socket.gethostname(), program, arguments]).encode() + b"\\n")
    status, output = json.load(server.makefile())
print(output)
sys.exit(status)
"""
SWITCH_METADATA = "".join([
    '<resource-agent name="fence_ipmilan"><parameters>',
    *(f'<parameter name="{name}"><content type="string"/></parameter>'
      for name in ("ip", "lanplus", "username", "password")),
    "</parameters><actions>", *(f'<action name="{name}"/>' for name in ("on", "off", "reboot", "monitor")),
    "</actions></resource-agent>"])
# The test machine may be overloaded, and corosync must not change its scheduler or its cgroups.
TOLERANT_COROSYNC = r"""sed -i 's/^totem {/&\n  token: 5000/' /etc/corosync/corosync.conf
    printf 'system {\n sched_rr: no\n move_to_root_cgroup: no\n}\n' >>/etc/corosync/corosync.conf
"""


def guide(heading):
    """Returns the hosts and the commands in one section of the guide."""
    section = (SOURCE / "docs/how-to/restart-vms.md").read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"(?ms)^# On ([^\n]*)\n(.*?)(?=^# On |^```)", section)


class ClusterHost(XenHost):
    def __init__(self, *arguments):
        self.mutex = threading.RLock()  # XenHost is not thread-safe.
        self.running = set()
        super().__init__(*arguments)
        self.is_on = True
        # Restore the default timing. The agent must ignore the administrator's own fence command.
        self.check(f"""cp {SOURCE}/replication/locks/block-pool /etc/xen/scripts
            printf '[replication]\\nfence = "true"\\nfence-timeout = "100ms"\\n' >/etc/vxenstored/vxenstored.toml""")
        for vm in [*VMS, "plain"]:
            script = "block" if vm == "plain" else "block-pool"
            self.check(f"""echo 'name = "{vm}"\ndisk = ["script={script},target=/{vm}"]' >/etc/xen/{vm}.cfg""")

    def _start_xenstore(self):
        self.check("mkdir -p /run/resource-agents")
        super()._start_xenstore()

    def query(self, command):
        """Returns the output even if the command fails, and does not log it."""
        return self._machine.run(command).stdout

    def cut_off(self):
        subprocess.run(["ip", "link", "set", f"v{self._machine.process.pid}", "nomaster"], check=True)

    def power_on(self):
        with self.mutex:
            super().power_on()
            self.is_on = True

    def power_off(self):
        with self.mutex:
            self.is_on = False
            super().power_off()
            self.running.clear()

    def log(self):
        path = self._machine.home / ".log/pacemaker/pacemaker.log"
        return path.read_text(errors="replace") if path.exists() else ""


class Cluster(unittest.TestCase):
    """All VMs prefer host-c, which is the one that fails."""

    def setUp(self):
        self.fences, self.two_writers, self.refusals = [], [], []
        self.switch, self.boots_after_fence = "works", False
        self.switch_is_used, self.switch_continues = threading.Event(), threading.Event()
        self.directory = create_network()
        self.addCleanup(shutil.rmtree, self.directory)
        self.install_programs()
        self.hosts = {}
        for number, name in enumerate(["host-a", "host-b", "host-c"], 1):
            host = self.hosts[name] = ClusterHost(name, f"10.0.0.{number}", self.directory, BUILD)
            self.addCleanup(host.power_off)
            if number == 1:
                host.check(f"vxs pool create {host.address}")
            else:
                self.hosts["host-a"].check(f"vxs pool add {name} {host.address}; scp {name}.join {name}:")
                host.check(f"vxs pool join {name}.join")
        self.a, self.b, self.c = self.hosts.values()

    def tearDown(self):
        self.switch, self.boots_after_fence = "fails", False
        for host in self.hosts.values():
            for line in re.findall(r"Xen\(web1\).*(?:lock|saved).*", host.log()):
                report(f"{host.name}: {line}")
        self.assertEqual(self.two_writers, [])

    def install_programs(self):
        for vm in VMS:
            (self.directory / f"{vm}.img").touch()
        for name in ("bin/xl", "sbin/fence_ipmilan"):
            (path := self.directory / name).parent.mkdir(exist_ok=True)
            path.write_text(CLIENT)
            path.chmod(0o755)
        shutil.copy("/bin/sleep", self.directory / "sbin/sbd")
        (self.directory / "ocf/vxenstored").mkdir(parents=True)
        shutil.copy(SOURCE / "replication/locks/Xen", self.directory / "ocf/vxenstored")
        for source, target in (("sbin", "/usr/sbin"), ("ocf", "/usr/lib/ocf/resource.d")):
            subprocess.run(["mount", "-t", "overlay", "-o", f"lowerdir={self.directory / source}:{target}",
                            "overlay", target], check=True)
            self.addCleanup(subprocess.run, ["umount", "--lazy", target], check=True)
        server = socketserver.ThreadingUnixStreamServer(CONTROL, lambda client, *_: self.serve(client))
        server.daemon_threads = True
        # The controller reads the metadata of the switch as the user hacluster.
        os.chmod(CONTROL, 0o666)
        self.addCleanup(os.unlink, CONTROL)
        self.addCleanup(server.server_close)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)

    def serve(self, client):
        with client.makefile() as stream:
            host, program, arguments = json.loads(stream.readline())
        if program == "xl":
            reply = self.xl(self.hosts[host], *arguments)
        else:
            reply = self.power_switch(dict(word.partition("=")[::2] for word in arguments))
        with contextlib.suppress(BrokenPipeError):  # The host has lost power.
            client.sendall(json.dumps(reply).encode())

    def xl(self, host, verb, subject, *_):
        """Migration fails, so Pacemaker stops and starts the VM instead."""
        vm = pathlib.Path(subject).stem
        if verb == "list" or verb != "create" and vm not in host.running:
            return int(vm not in host.running), ""
        with host.mutex:
            if not host.is_on or verb not in ("create", "shutdown", "destroy", "save"):
                return 1, ""
            if verb != "create":
                host.running.discard(vm)
                if vm in VMS:
                    host.detach(vm, verb)
                return 0, ""
            if vm in VMS:
                result = host.attach(vm, verb, str(uuid.uuid5(uuid.NAMESPACE_DNS, vm)))
                if result.returncode:
                    self.refusals.append(vm)
                    return 1, result.stdout
            host.running.add(vm)
            if vm in VMS and len(self.places(vm)) > 1:
                self.two_writers.append((vm, self.places(vm)))
            return 0, ""

    def power_switch(self, options):
        if options.get("action", "metadata") == "metadata":
            return 0, SWITCH_METADATA
        if options["action"] not in ("off", "reboot"):
            return 0, ""
        host = list(self.hosts.values())[int(options["ip"][-1]) - 1]
        report(f"the switch {self.switch}: {options['action']} {host.name}")
        if self.switch == "hangs":
            self.switch_is_used.set()
            self.switch_continues.wait()
        if self.switch != "works":
            return 1, ""
        # Delay: a real switch is slow, and the host runs meanwhile.
        time.sleep(2)
        host.power_off()
        self.fences.append(host.name)
        if self.boots_after_fence:
            threading.Thread(target=host.power_on).start()
        return 0, ""

    def places(self, vm):
        return [name for name, host in self.hosts.items() if vm in host.running]

    def wait(self, condition, description):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            self.assertEqual(self.two_writers, [])
            if time.monotonic() > deadline:
                logs = "\n".join(line for host in self.hosts.values() for line in host.log().splitlines()
                                 if re.search(r"Xen\(|notice:|warning:|error:", line))
                self.fail(f"timed out waiting until {description}:\n{logs}\n{self.a.query('crm_mon -1rf')}")
            # Delay: the polling interval.
            time.sleep(1)

    def follow(self, place, script):
        for host in self.hosts.values() if place == "each host" else [self.hosts[place]]:
            host.check(script)

    def await_members(self):
        self.wait(lambda: "Online: [ host-a host-b host-c ]" in self.a.query("crm_mon -1"), "all hosts are online")

    def create(self, vms=("web1", "plain"), sbd=False):
        *steps, restart, devices = guide("Set up the cluster")
        for step in steps:
            self.follow(*step)
        self.follow("each host", TOLERANT_COROSYNC)
        if sbd:
            self.follow("each host", r"""/usr/sbin/sbd infinity >/dev/null 2>&1 & printf '%10d\n' $! >/run/sbd.pid
                printf 'SBD_WATCHDOG_TIMEOUT=5\nSBD_SYNC_RESOURCE_STARTUP=no\n' >/etc/default/sbd""")
        self.follow(*restart)
        self.await_members()
        # With `freeze`, which is usual for shared storage, an isolated host keeps running its VMs.
        self.set_options("load-threshold=10000% no-quorum-policy=freeze" + " stonith-watchdog-timeout=10" * sbd)
        if not sbd:
            self.follow(*devices)
        self.a.check("""cibadmin --create --scope constraints --xml-text \
            '<rsc_location id="prefer" rsc-pattern="web|plain" node="host-c" score="50"/>'""")
        [(place, script)] = guide("Add a VM")
        for vm in vms:
            self.follow(place, script.replace("web1", vm))
        self.wait(lambda: self.c.running == set(vms), "host-c runs the VMs")
        self.settle()
        self.assertEqual(self.fences, [])

    def settle(self):
        self.a.check(f"crm_resource --wait --timeout {TIMEOUT}s")

    def set_options(self, options):
        self.a.check("\n".join("crm_attribute --name {} --update {}".format(*option.split("="))
                               for option in options.split()))

    def set_role(self, role):
        self.a.check(f"crm_resource --resource web1 --meta --set-parameter target-role --parameter-value {role}")

    def stop_web1(self):
        self.set_role("Stopped")
        self.wait(lambda: not self.places("web1"), "web1 has stopped")
        self.settle()

    def await_restart(self, *vms, places=("host-a", "host-b")):
        start = time.monotonic()
        self.wait(lambda: all(set(self.places(vm)) & set(places) for vm in vms), f"{vms} have restarted")
        report(f"{self._testMethodName}: {', '.join(vms)} restarted in {time.monotonic() - start:.0f} s, "
               f"after {len(self.fences)} power cuts")

    def await_log(self, pattern):
        self.wait(lambda: re.search(rf"Xen\(web1\).*{pattern}", self.a.log() + self.b.log()), f"a log has '{pattern}'")

    def expect_lock_stays(self, reason):
        """Waits for the end of a refused start."""
        self.await_log(f"ERROR: .*{reason}")
        self.wait(lambda: self.refusals, "block-pool has refused the start")
        self.assertRegex(self.a.check("vxs pool locks"), r"web1 +host-c ")

    def start_web1_outside_pacemaker(self):
        """After its fence, host-c boots without Pacemaker, starts the VM and is cut off."""
        self.stop_web1()
        self.c.check("rm -r /etc/enabled-units/{corosync,pacemaker}")
        self.c.power_off()
        self.await_restart("plain")
        self.c.power_on()
        self.wait(self.c.is_ready, "host-c can lock disks")
        self.c.check("xl create /etc/xen/web1.cfg")
        self.c.cut_off()
        self.set_role("Started")

    def test_power_loss(self):
        self.create([*VMS, "plain"])
        self.a.check("crm_resource --validate --resource web1")
        self.c.power_off()
        self.await_restart(*VMS, "plain")
        self.assertEqual(self.refusals, [])
        # Each survivor runs at most one release, and Pacemaker merges simultaneous fences.
        self.assertIn(self.fences, (["host-c"] * 2, ["host-c"] * 3))
        self.assertIn("fenced=fence-command", "".join(
            host.query("xenstore-read /tool/vxenstored/forced-release") for host in (self.a, self.b)))

    def test_isolation(self):
        self.create()
        self.c.cut_off()
        self.await_restart("web1", "plain")
        self.assertEqual((self.fences, self.refusals), (["host-c"] * 2, []))

    def test_quick_return(self):
        self.create()
        self.boots_after_fence = True
        self.c.power_off()
        self.await_restart("web1", "plain", places=self.hosts)
        self.assertEqual((set(self.fences), self.refusals), ({"host-c"}, []))

    def test_broken_switch_and_wrong_confirmation(self):
        self.create()
        self.switch = "fails"
        self.c.cut_off()
        self.wait(lambda: 'status="failed"' in self.a.query("stonith_admin --history host-c -V --output-as xml"),
                  "the fence has failed")
        self.assertEqual(self.places("web1"), ["host-c"])
        self.a.check("stonith_admin --confirm host-c")
        self.await_log("stays locked by host-c: .*the fence command exited")
        # Nor does a confirmation count for the agent's own fence while that is in progress.
        self.switch = "hangs"
        self.wait(self.switch_is_used.is_set, "the agent fences again")
        self.a.check("stonith_admin --confirm host-c")
        self.switch = "fails"
        self.refusals.clear()
        self.switch_continues.set()
        self.expect_lock_stays("stays locked by host-c")
        self.assertEqual(self.places("web1"), ["host-c"])
        self.switch = "works"
        self.await_restart("web1")

    def test_disabled_fencing(self):
        self.create()
        self.set_options("stonith-enabled=false")
        self.c.cut_off()
        self.expect_lock_stays("fencing is disabled")
        self.assertEqual((self.fences, self.places("web1")), ([], ["host-c"]))

    def test_return_without_pacemaker(self):
        self.create()
        self.start_web1_outside_pacemaker()
        self.await_restart("web1")
        self.assertEqual((self.fences, self.c.is_on), (["host-c"] * 2, False))

    def test_sbd(self):
        self.create(sbd=True)
        self.start_web1_outside_pacemaker()
        self.expect_lock_stays("the cluster uses SBD")
        self.assertEqual(self.places("web1"), ["host-c"])

    def test_member_loses_only_etcd(self):
        self.create(["web1"])
        # An earlier fence leaves the membership as the only reason for a refusal.
        self.stop_web1()
        self.a.check("stonith_admin --reboot host-c")
        self.wait(lambda: "host-c lost" in self.a.query("crm_node --list"), "host-c has left")
        self.c.power_on()
        self.await_members()
        self.set_role("Started")
        self.wait(lambda: self.c.running, "host-c runs web1 again")
        self.settle()
        self.refusals.clear()
        rule = "to 10.0.0.0/24 ipproto tcp blackhole"
        self.c.check(f"ip rule add {rule}")
        self.a.check("crm_resource --resource web1 --ban --node host-c")
        self.expect_lock_stays("it has rejoined the cluster")
        self.c.check(f"ip rule del {rule}")
        self.await_restart("web1")
        self.assertEqual(self.fences, ["host-c"])

    def test_etcd_without_quorum(self):
        self.create()
        self.b.check("systemctl stop vxenstored-etcd")
        self.c.power_off()
        self.await_restart("plain")
        self.await_log("ERROR: cannot list the disk locks")
        # Without failure-timeout, a failure on each survivor would be final.
        self.wait(lambda: len(self.refusals) >= 2, "two starts have failed")
        self.assertEqual((self.fences, self.places("web1")), (["host-c"], []))
        self.b.check("systemctl start vxenstored-etcd")
        self.await_restart("web1")

    def test_saved_vm(self):
        self.create()
        self.stop_web1()
        self.c.check("xl create /etc/xen/web1.cfg; xl save web1")
        self.c.power_off()
        self.await_restart("plain")
        self.set_role("Started")
        self.expect_lock_stays("web1 is saved")
        self.assertEqual((self.fences, self.places("web1")), (["host-c"], []))

    def test_failover_leaves_the_lock_of_a_saved_vm(self):
        self.create()
        self.c.check(f"xl create /etc/xen/{VMS[1]}.cfg; xl save {VMS[1]}")
        self.c.power_off()
        self.await_restart("web1", "plain")
        self.assertRegex(self.a.check("vxs pool locks"), rf"{VMS[1]} +host-c +saved ")


def run_in_parallel():
    """Runs each test in its own process, and therefore in its own namespaces."""
    def run(name):
        result = subprocess.run([sys.executable, "-B", __file__, f"Cluster.{name}"], text=True, check=False,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        print(f"== {name}\n{result.stdout}", flush=True)
        return result.returncode

    with concurrent.futures.ThreadPoolExecutor(PARALLEL_TESTS) as pool:
        statuses = list(pool.map(run, unittest.TestLoader().getTestCaseNames(Cluster)))
    sys.exit(next(filter(None, statuses), 0))


if __name__ == "__main__":
    for tool, package in {"corosync": "corosync", "pacemakerd": "pacemaker", "crm": "crmsh",
                          "crm_mon": "pacemaker-cli-utils"}.items():
        if not shutil.which(tool):
            print(f"SKIP: missing package: {package}")
            sys.exit(77)
    if len(sys.argv) == 1:
        run_in_parallel()
    isolate()
    # Pacemaker writes to this file when it panics, which would reboot the real machine.
    if os.path.exists(trigger := "/proc/sysrq-trigger"):
        subprocess.run(["mount", "--bind", "/dev/null", trigger], check=True)
    unittest.main()
