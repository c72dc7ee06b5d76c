"""Tests zombie domains, live domains without nodes, shared disks, and copied configurations."""

import json
import os
import signal
import subprocess
import unittest

from programs import BUILD
from simulated_host import DAY, MINUTE, SimulatedHost
from wire_client import Type


class LeftoversTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.a, self.b = self.host.start_vm("a"), self.host.start_vm("b")

    def zombies(self):
        metrics = self.host.vxs("metrics").stdout
        count = int(metrics.split("\nvxenstored_zombie_domains ")[1].split()[0])
        self.assertIn(f'{{problem="zombie-domains"}} {min(count, 1)}', metrics)
        return count

    def test_zombie_is_reported_until_it_is_freed_even_after_a_restart(self):
        command = [BUILD / "tests/bin/guest-relay", self.host.run_dir / "machine", "1", "hold"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            self.assertTrue(holder.stdout.readline())
            self.host.advance(5 * MINUTE)
            self.host.destroy_vm(self.a)
            self.host.destroy_vm(self.b)
            self.assertEqual(self.zombies(), 0)
            self.host.sync()
            self.host.advance(MINUTE)
            self.assertIn("1 released domain (dom1)", self.host.vxs("status").stdout)
            for arguments, is_noted in ((), True), (("a",), True), (("b",), False), (("a", "--at", "HEAD~1"), False):
                output = self.host.vxs("why", *arguments, check=False).stdout
                self.assertEqual("Xen has not freed" in output, is_noted, output)
            pid = self.host.status()["pid"]
            os.kill(pid, signal.SIGKILL)
            self.host.wait_for(lambda status: status["pid"] != pid, "the daemon has restarted")
            self.host.advance(MINUTE)
            self.assertEqual(self.zombies(), 1)
        self.assertEqual(self.zombies(), 0)

    def test_guest_cannot_hide_a_released_domain(self):
        self.host.client.call(Type.RELEASE, 1)
        self.b.call(Type.SET_PERMS, "data", "n2", "r1")
        self.host.advance(MINUTE)
        self.assertEqual(self.zombies(), 1)

    def test_status_reports_that_xen_permits_no_listing(self):
        self.host.shut_down()
        self.host.environment["FAKEXEN_RELEASE"] = "future-sysctl"
        self.host.boot()
        self.assertIn("cannot check for zombie domains", self.host.vxs("status").stdout)
        self.assertIn('{problem="status-incomplete"} 0', self.host.vxs("metrics").stdout)
        self.host.client.call(Type.RELEASE, self.host.start_vm("c").domid)
        self.host.advance(MINUTE)
        self.assertEqual(self.zombies(), 1)

    def causes(self, *options):
        self.host.sync()
        lines = self.host.vxs("--json", *options, check=False).stdout.splitlines()
        return {each["domid"]: each["cause"]["kind"] for each in map(json.loads, lines) if each.get("cause")}

    def test_domain_without_nodes_is_still_listed(self):
        self.host.client.call(Type.RM, self.a.home)
        self.host.sync()
        self.host.advance(3 * DAY)
        self.host.write("/later", 1)
        self.assertEqual(self.causes("why"), {1: "nodes_removed"})
        self.assertNotIn("destroyed", self.host.vxs("vms").stdout)

    def attach(self, guest, params="/srv/1.img", kind="vbd", backend=0):
        front = f"{guest.home}/device/vbd/51712"
        back = f"/local/domain/{backend}/backend/{kind}/{guest.domid}/51712"
        for directory in front, back, f"/libxl/{guest.domid}/device/vbd/51712":
            for key, value in {"backend": back, "params": params, "mode": "w", "online": 1, "state": 4}.items():
                self.host.write(f"{directory}/{key}", value)
        return back

    def sharers(self):
        return {domid for domid, kind in self.causes("why").items() if kind == "disk_shared"}

    def test_shared_disk_and_its_exceptions(self):
        self.attach(self.a)
        back = self.attach(self.b, "aio:/srv/1.img", "qdisk")
        self.assertEqual(self.sharers(), {1, 2})
        report = self.host.dir / "report.tar.gz"
        self.host.vxs("report", "a", "-o", report)
        self.assertEqual(self.causes("-R", report, "why", "dom1"), {1: "disk_shared"})
        home = self.b.home
        for path, value, original in ((f"{back}/mode", "r", "w"), (f"{back}/mode", "w!", "w"),
                                      (f"{home}/name", "a--incoming", "b"), (f"{home}/name", "a--migratedaway", "b"),
                                      (f"{home}/target", 1, "")):
            self.host.write(path, value)
            self.assertEqual(self.sharers(), set(), value)
            self.host.write(path, original)
        self.assertEqual(self.sharers(), {1, 2})
        self.host.destroy_vm(self.b)  # This leaves the backend behind.
        self.assertEqual(self.sharers(), set())

    def test_duplicate_mac_address_and_its_exceptions(self):
        address = "00:16:3e:00:00:0a"
        for guest, mac in (self.a, address.upper()), (self.b, address):
            back = f"/local/domain/0/backend/vif/{guest.domid}/0"
            for key, value in {"mac": mac, "bridge": "br0", "script": "vif-bridge"}.items():
                self.host.write(f"{back}/{key}", value)
        both, home = {1: "duplicate_mac", 2: "duplicate_mac"}, self.b.home
        self.assertEqual(self.causes("why"), both)
        for path, value, original in ((f"{back}/bridge", "br1", "br0"), (f"{back}/script", "vif-route", "vif-bridge"),
                                      (f"{home}/name", "a--incoming", "b"), (f"{home}/target", 1, "")):
            self.host.write(path, value)
            self.assertNotIn(1, self.causes("why"), value)
            self.host.write(path, original)
        self.assertEqual(self.causes("why"), both)
        for domid in 1, 2:
            self.host.write(f"/local/domain/0/backend/vif/{domid}/0/mac", "00:16:3e:5e:6c:00")  # Qubes OS
        self.assertEqual(self.causes("why"), {})

    def test_report_shows_a_duplicate_mac_address_but_not_that_of_qubes_os(self):
        for mac, script, causes in (("00:16:3e:00:00:0a", "vif-bridge", {1: "duplicate_mac", 2: "duplicate_mac"}),
                                    ("00:16:3e:5e:6c:00", "vif-route-qubes", {})):
            for domid in 1, 2:
                for key, value in {"mac": mac, "bridge": "xenbr0", "script": f"/etc/xen/scripts/{script}"}.items():
                    self.host.write(f"/local/domain/0/backend/vif/{domid}/0/{key}", value)
            # With a duplicate, the report on one VM includes the other.
            report = self.host.dir / f"{script}.tar.gz"
            self.host.sync()
            self.host.vxs("report", *(["a"] if causes else []), "-o", report)
            self.assertEqual(self.causes("-R", report, "why"), causes)
            self.assertNotIn(mac, self.host.vxs("-R", report, "why", "dom1", check=False).stdout)

    def test_duplicate_mac_address_under_xenopsd(self):
        for guest in self.a, self.b:
            uuid = f"8d3f2a10-0000-4000-8000-00000000000{guest.domid}"
            bridge = f"/xapi/{uuid}/private/vif/0/bridge"
            self.host.write(f"{guest.home}/vm", f"/vm/{uuid}")
            self.host.write(f"/local/domain/0/backend/vif/{guest.domid}/0/mac", "00:16:3e:00:00:0a")
            self.host.write(bridge, "xenbr0")
        self.assertEqual(self.causes("why"), {1: "duplicate_mac", 2: "duplicate_mac"})
        self.host.write(bridge, "xapi1")
        self.assertEqual(self.causes("why"), {})

    def test_driver_domain_cannot_forge_a_duplicate_mac_address(self):
        driver = self.host.start_vm("net")
        for guest in self.a, self.b:
            back, record = f"{driver.home}/backend/vif/{guest.domid}/1", f"/libxl/{guest.domid}/device/vif/1"
            nodes = {"backend": back, "bridge": "br0", "mac": "00:16:3e:00:00:01", "online": 1, "state": 4}
            self.host.create((f"{guest.home}/device/vif/1", guest.domid, 0, nodes), (back, driver.domid, 0, nodes),
                             (record, 0, 0, nodes | {"mac": f"00:16:3e:00:00:0{guest.domid}"}))
        self.assertEqual(self.causes("why"), {})
        self.host.write(f"{record}/mac", "00:16:3e:00:00:01")
        self.assertEqual(self.causes("why"), {1: "duplicate_mac", 2: "duplicate_mac"})

    def test_duplicate_uuid_ends_with_the_copy(self):
        _, copy = (self.host.start_vm(name, vm_uuid="8d3f2a10-0000-4000-8000-000000000001") for name in "cd")
        self.assertEqual(self.causes("why"), {3: "duplicate_uuid", 4: "duplicate_uuid"})
        self.host.destroy_vm(copy)
        self.assertEqual(self.causes("why"), {})

    def test_redacted_paths_are_not_compared_but_device_numbers_are(self):
        backends = [self.attach(guest, f"rbd:db:key={guest.domid}") for guest in (self.a, self.b)]
        self.assertEqual(self.sharers(), set())
        for back in backends:
            self.host.write(f"{back}/physical-device", "fd:1")
        self.assertEqual(self.sharers(), {1, 2})

    def test_driver_domain_has_its_own_paths_and_cannot_forge_a_writer(self):
        driver = self.host.start_vm("storage")
        self.attach(self.a, backend=driver.domid)
        self.attach(self.b)
        for key, value in {"params": "/srv/1.img", "mode": "w", "state": 4}.items():
            self.host.write(f"{driver.home}/backend/vbd/2/51712/{key}", value)
        self.assertEqual(self.sharers(), set())
        self.attach(self.host.start_vm("c"), backend=driver.domid)
        self.assertEqual(self.sharers(), {1, 4})


if __name__ == "__main__":
    unittest.main()
