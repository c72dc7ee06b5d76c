"""Checks the causes and the advice for refusals and stub domains, which few recordings have."""

import itertools
import json
import unittest

from hints_test import HintChecker
from simulated_host import MINUTE, SimulatedHost
from wire_client import Type

HOSTILE_NAME = "a b'; 'vxs stop' $(false) \"@1:*"


def exhaust(guest, quota, directory="data"):
    for number in itertools.count():
        request = {"transactions": (Type.TRANSACTION_START,),
                   "watches": (Type.WATCH, f"{directory}/leak{number}", "token"),
                   "nodes": (Type.WRITE, f"{directory}/leak{number}/a/b/c/d/e/f/g", ""),
                   "node-size": (Type.WRITE, f"{directory}/leak0", "x" * 3000)}[quota]
        if guest.call(*request, check=False).startswith("E"):
            return


class CausesTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot("--quota", "nodes=60", "--quota", "watches=10", "--quota", "transactions=3")

    def wait(self, minutes=10):
        self.host.sync()
        self.host.advance(minutes * MINUTE)

    def checker(self):
        self.host.sync()
        return HintChecker(self, ["vxs", *self.host.options], self.host.environment)

    def expect(self, name, verdict, kind=None, phrase=""):
        vm = json.loads(self.host.vxs("--json", "why", name, check=False).stdout)
        self.assertEqual((vm["verdict"], (vm["cause"] or {}).get("kind")), (verdict, kind), vm["summary"])
        self.assertIn(phrase, vm["summary"])

    def attach(self, guest, driver=None):
        """Adds vif1, which waits for `driver`, or else for the guest. Returns both directories."""
        backend = driver.domid if driver else 0
        front, back = f"{guest.home}/device/vif/1", f"/local/domain/{backend}/backend/vif/{guest.domid}/1"
        self.host.create((front, guest.domid, backend, {"backend": back, "state": 1}),
                         (back, backend, guest.domid, {"frontend": front, "online": 1, "state": 1}))
        if not driver:
            self.host.write(f"{back}/state", 2)
            self.host.write(f"{back}/hotplug-status", "connected")
        return front, back

    def start_with_stub(self, name, runs):
        guest, stub = self.host.start_vm(name, connects=runs), self.host.start_vm(f"{name}-dm")
        if not runs:
            self.host.write(f"backend/vif/{guest.domid}/0/state", 2)
            self.host.write(f"backend/vif/{guest.domid}/0/hotplug-status", "connected")
        self.host.write(f"{guest.home}/image/device-model-domid", stub.domid)
        self.host.write(f"{stub.home}/target", guest.domid)
        directory = f"{stub.home}/device-model/{guest.domid}"
        self.host.create((directory, stub.domid, 0, {"state": "running"} if runs else {}))
        return stub, directory

    def test_each_quota_on_each_side_is_the_headline(self):
        for quota in ("transactions", "watches", "nodes", "node-size"):
            with self.subTest(quota):
                guest, driver, client = (self.host.start_vm(f"{side}-{quota}") for side in ("front", "net", "back"))
                exhaust(guest, quota, self.attach(guest)[0])
                exhaust(driver, quota, self.attach(client, driver)[1])
                stub, directory = self.start_with_stub(f"hvm-{quota}", runs=False)
                exhaust(stub, quota, directory)
                self.wait()
                checker = self.checker()
                for side, who in (("front", "the guest"), ("back", f"(dom{driver.domid})"),
                                  ("hvm", f"(dom{stub.domid})")):
                    self.expect(f"{side}-{quota}", "failed", "quota_exceeded", f"{who} exceeded its '{quota}'")
                    self.assertRegex(checker.check_vm(f"{side}-{quota}"), "leak0|TRANSACTION_START")

    def test_quota_advice_lists_the_leak(self):
        for quota in ("watches", "nodes"):
            with self.subTest(quota):
                exhaust(self.host.start_vm(quota), quota)
                checker = self.checker()
                text = checker.text("quota", quota)
                self.assertIn("leak1", checker.check(text, checker.objects("why", quota)))
                self.assertEqual("Owned nodes" in text, quota == "nodes")

    def test_restart_of_a_driver_domain_is_no_difference_between_starts(self):
        for pid in (700, 800):
            driver, guest = self.host.start_vm("net"), self.host.start_vm("web", connects=False)
            self.host.write(f"{guest.home}/image/device-model-pid", pid)
            self.host.write(f"{guest.home}/platform/generation-id", f"{pid}:1")
            self.host.write(f"{guest.home}/memory/target", pid)
            self.attach(guest, driver)
            self.wait()
            self.host.destroy_vm(guest)
            self.host.destroy_vm(driver)
        self.wait()
        changes = self.host.vxs("--json", "diff", "--starts", "web/2", "web/4").stdout.splitlines()
        self.assertEqual([json.loads(line)["path"] for line in changes], [f"{guest.home}/memory/target"])

    def test_omitted_refusal_and_emulated_device(self):
        guest, windows = self.host.start_vm("web"), self.host.start_vm("windows", connects=False)
        for _ in range(20):
            exhaust(guest, "transactions")
        self.attach(guest)
        exhaust(guest, "transactions")
        self.host.write(f"/libxl/{windows.domid}/type", "hvm")
        self.host.write(f"backend/vif/{windows.domid}/0/state", 2)
        self.host.write(f"backend/vif/{windows.domid}/0/hotplug-status", "connected")
        exhaust(windows, "transactions")
        self.wait()
        self.expect("web", "failed", "quota_exceeded")
        self.expect("windows", "failed", "quota_exceeded")

    def test_denials_in_driver_and_stub_domains(self):
        driver, guest = self.host.start_vm("net"), self.host.start_vm("web")
        for domain, directory in ((driver, self.attach(guest, driver)[1]), self.start_with_stub("hvm", runs=False)):
            self.host.create((f"{directory}/state", 0, domain.domid, {}))
            self.assertEqual(domain.call(Type.WRITE, f"{directory}/state", 2, check=False), "EACCES")
        self.wait()
        for name in ("web", "hvm"):
            self.expect(name, "failed", "permission_denied")
            self.assertIn("state", self.checker().check_vm(name))

    def test_guest_cannot_excuse_a_device(self):
        guest = self.host.start_vm("web")
        guest.call(Type.WRITE, f"{self.attach(guest)[0]}/device-type", "cdrom")
        self.wait()
        self.expect("web", "failed", "frontend_timeout")

    def test_guest_cannot_displace_a_script_error(self):
        guest = self.host.start_vm("web")
        for number in range(100):
            guest.call(Type.WRITE, "device/vif/0/state", 3 + number % 2)
            if number == 41:
                self.host.write("backend/vif/1/0/hotplug-error", "no bridge")
        self.wait()
        self.expect("web", "failed", "hotplug_error", "no bridge")

    def test_guest_cannot_blame_the_backend_for_a_failed_detach(self):
        guest = self.host.start_vm("web")
        self.host.write("backend/vif/1/0/online", 0)
        self.host.write("backend/vif/1/0/state", 5)
        for state in (1, "invalid"):
            guest.call(Type.WRITE, "device/vif/0/state", state)
            self.wait()
            self.expect("web", "failed", "unplug_timeout", "the guest has not released")

    def test_other_events_of_a_driver_domain_do_not_hide_the_cause(self):
        driver, guest = self.host.start_vm("net"), self.host.start_vm("web")

        def flood():
            """These removals share the reader's limit with refusals, whose rate the daemon limits."""
            for number in range(300):
                self.host.write(f"{driver.home}/backend/vbd/9", "")
                self.host.client.call(Type.RM, f"{driver.home}/backend/vbd")
                if number % 20 == 19:
                    self.host.sync()

        back = self.attach(guest, driver)[1]
        flood()
        driver.call(Type.WRITE, f"{back}/state", 2)
        exhaust(driver, "node-size", back)
        guest.call(Type.WRITE, "device/vif/1/state", 3)
        flood()
        self.expect("web", "failed", "quota_exceeded")
        self.assertIn("Not all events of net (dom1)", self.checker().text("--json", "why", "web"))

    def test_xenopsd_waits_five_minutes_for_a_detach(self):
        self.host.write(f"{self.host.start_vm('web').home}/domain-type", "pv")
        self.host.write("backend/vif/1/0/online", 0)
        self.host.write("backend/vif/1/0/state", 5)
        self.wait(1)
        self.expect("web", "in_progress")
        self.wait(5)
        self.expect("web", "failed", "unplug_timeout")

    def test_quota_stops_a_shutdown(self):
        guest = self.host.start_vm("web")
        self.host.write(f"{guest.home}/control/shutdown", "poweroff")
        exhaust(guest, "transactions")
        self.wait()
        self.expect("web", "failed", "quota_exceeded", "failed to shut down")

    def test_routine_denials_and_other_guests_are_no_cause(self):
        guest, other = self.host.start_vm("web"), self.host.start_vm("other")
        front, back = self.attach(guest)
        for request in ((Type.READ, "/tool"), (Type.RM, f"{back}/online"), (Type.WRITE, f"{back}/a", "")):
            self.assertEqual(guest.call(*request, check=False), "EACCES")
        exhaust(guest, "node-size")
        other.call(Type.WRITE, f"{front}/state", 4, check=False)
        exhaust(other, "watches", front)
        self.wait()
        self.expect("web", "failed", "frontend_timeout")
        self.expect("other", "healthy")

    def test_stub_domain_of_a_healthy_guest_is_healthy(self):
        stub, _ = self.start_with_stub("hvm", runs=True)
        for domain in (stub, self.host.start_vm("ordinary-dm")):
            domain.call(Type.WRITE, "device/vif/0/state", 6)
            self.host.write(f"backend/vif/{domain.domid}/0/state", 6)
        self.expect("hvm-dm", "healthy")
        self.host.write(f"{stub.home}/control/shutdown", "poweroff")
        self.wait()
        self.assertEqual([vm["vm"] for vm in self.checker().objects("why")], ["ordinary-dm"])
        self.assertNotIn("fail", self.host.vxs("vms", "hvm-dm").stdout.lower())
        report = self.host.dir / "report.tar.gz"
        self.host.vxs("report", "hvm-dm", "-o", report)
        self.assertEqual(HintChecker(self, ["vxs", "-R", report]).objects("why", "dom2")[0]["verdict"], "healthy")

    def test_advice_survives_the_reuse_of_domids_and_names(self):
        names = HOSTILE_NAME, "web--incoming", "leaky"
        driver, guest, leaky = map(self.host.start_vm, names)
        self.host.write(f"{guest.home}/name", "web")
        self.attach(guest, driver)
        exhaust(leaky, "watches", self.attach(leaky)[0])
        self.host.create((f"{driver.home}/device/vif/1", 1, 0, {"state": 1}))
        self.wait()
        self.host.destroy_vm(driver)
        self.host.write(f"{leaky.home}/data/old", 1)
        self.host.client.call(Type.RM, f"{leaky.home}/data/old")
        at = "--at", str(self.host.status()["seq"])
        self.host.sync()
        self.host.shut_down()
        self.host.boot()
        self.host.last_domid = 0
        for name in ("leaky", HOSTILE_NAME, "other"):
            self.host.start_vm(name)
        checker = self.checker()
        self.assertIn("vxs stop", checker.check_vm("web"))
        dependent, = checker.objects("why", "dom1", *at)[0]["dependents"]
        self.assertEqual(checker.objects("why", "dom{domid}@{seq}".format(**dependent))[0]["vm"], "web")
        self.assertIn("leak7", checker.check_vm("leaky", *at))
        self.assertIn("this domain has ended since", checker.text("why", "leaky", *at))
        self.assertIn("data/old", checker.check(checker.text("read", "leaky:data/old", *at),
                                                checker.objects("why", "leaky", *at)))
        checker.check_overview()
        checker.check_overview(*at)

    def test_log_file_has_the_quoted_first_name(self):
        guest = self.host.start_vm("it's--incoming")
        self.host.write(f"{guest.home}/name", "renamed")
        back = f"/local/domain/0/backend/qdisk/{guest.domid}/51712"
        self.host.create((f"{guest.home}/device/vbd/51712", 1, 0, {"backend": back, "state": 3}),
                         (back, 0, 1, {"state": 2}))
        self.wait()
        self.assertIn(r"/qemu-dm-it\'s--incoming.log", self.checker().text("why", "renamed"))


if __name__ == "__main__":
    unittest.main()
