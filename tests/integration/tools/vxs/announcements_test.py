"""Tests what the host tells its operator: failed VMs, who ended a VM, waits, and pending changes."""

import json
import re
import signal
import subprocess
import sys
import unittest

from programs import BUILD, SOURCE, wait_until
from simulated_host import MINUTE, SimulatedHost
from wire_client import Type


class HostTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.host.sync()

    def problems(self, kind):
        status = json.loads(self.host.vxs("--json", "status", check=False).stdout)
        return [f"{each['message']} {each['advice']}" for each in status["problems"] if each["problem"] == kind]


class FailedVmTest(HostTest):
    def scrape(self):
        metrics = self.host.vxs("metrics").stdout
        self.assertIn('{problem="status-incomplete"} 0', metrics)
        return re.findall(r'problem="vm-failed",name="(.*)",kind="(\w+)"} 1', metrics)

    def announced(self):
        self.host.sync()
        series = self.scrape()
        self.assertEqual(len(self.problems("vm-failed")), len(series))
        return sorted(series)

    def fail_start(self, name):
        guest = self.host.start_vm(name, connects=False)
        backend = f"/local/domain/0/backend/vif/{guest.domid}/0"
        for key, value in ("state", 2), ("hotplug-error", "no bridge"), ("hotplug-status", "error"):
            self.host.write(f"{backend}/{key}", value)
        self.host.destroy_vm(guest)

    def crash(self, guest):
        running = self.host.status()["running_vms"]
        subprocess.run([BUILD / "tests/bin/guest-relay", self.host.run_dir / "machine", str(guest.domid), "crash"],
                       check=True)
        self.host.wait_for(lambda status: status["running_vms"] == running - 1, "the crash is noticed")
        self.host.destroy_vm(guest)

    def test_healthy_and_destroyed_vms_raise_nothing(self):
        self.host.start_vm("a")
        self.host.destroy_vm(self.host.start_vm("b"))
        self.assertEqual(self.announced(), [])
        self.assertIn("\nvxenstored_running_vms 1\n", self.host.vxs("metrics").stdout)

    def test_failed_start_lasts_until_a_good_one(self):
        for name in "mail", "mail", "web":
            self.fail_start(name)
        command = re.search(r"'vxs .*(why \S+)'", self.problems("vm-failed")[0])[1]
        self.assertIn("no bridge", self.host.vxs(*command.split(), check=False).stdout)
        self.assertEqual(self.announced(), [("mail", "hotplug_error"), ("web", "hotplug_error")])
        guest = self.host.start_vm("mail", connects=False)
        self.assertEqual([name for name, _ in self.announced()], ["mail", "web"])
        self.host.connect_vif(guest)
        self.assertEqual(self.announced(), [("web", "hotplug_error")])
        self.host.destroy_vm(guest)
        self.host.advance(58 * MINUTE)
        self.assertEqual(self.announced(), [("web", "hotplug_error")])
        self.host.advance(3 * MINUTE)
        self.assertEqual(self.announced(), [])

    def test_readme_shows_the_real_alert(self):
        [shown] = re.findall(r"(?m)^# vxs status \| head -n 1\n(.*)\n```", (SOURCE / "README.md").read_text("utf-8"))
        self.fail_start("vm02")
        self.host.sync()
        actual = self.host.vxs("status").stdout.splitlines()[0]
        self.assertEqual(*(re.sub(r"\d{4}-\d\d-\d\d [\d:]{8}", "TIME", line) for line in (shown, actual)))

    def test_crash_outlasts_a_restart_for_ten_minutes(self):
        old, other = self.host.start_vm("old"), self.host.start_vm("other")
        self.host.advance(600 * MINUTE)
        self.crash(old)
        self.crash(other)
        self.host.start_vm("old")
        self.host.advance(8 * MINUTE)
        self.assertEqual(self.announced(), [("old", "guest_crashed"), ("other", "guest_crashed")])
        self.host.advance(3 * MINUTE)
        self.assertEqual(self.announced(), [("other", "guest_crashed")])

    def test_crashing_guest_has_one_series_and_displaces_no_other(self):
        self.fail_start("quiet")
        for _ in range(30):
            self.crash(self.host.start_vm("noisy"))
        self.assertEqual(self.announced(), [("noisy", "crash_loop"), ("quiet", "hotplug_error")])

    def test_scrape_notices_a_timeout_although_changes_are_unpublished(self):
        busy = self.host.start_vm("busy")
        self.host.start_vm("stuck", connects=False)
        self.host.sync()
        self.host.advance(2 * MINUTE)
        busy.call(Type.WRITE, "data/load", 1)
        self.assertEqual(self.scrape(), [("stuck", "backend_missing")])


class ReplyWaitTest(HostTest):
    def test_histogram_estimates_all_requests(self):
        for number in range(1000):
            self.host.write("/load", number)
        lines = re.findall(r"vxenstored_(\S+) (\S+)", self.host.vxs("metrics").stdout)
        values = {name: float(value) for name, value in lines if name.startswith(("reply_wait_seconds_", "requests_"))
                  and value[0].isdigit()}
        self.assertAlmostEqual(values["reply_wait_seconds_count"], values["requests_total"], delta=62)
        self.assertEqual(values['reply_wait_seconds_bucket{le="10"}'], values["reply_wait_seconds_count"])
        self.assertGreater(values["reply_wait_seconds_sum"], 0)


class OriginatorTest(HostTest):
    def test_names_the_script_that_ran_the_client(self):
        guest = self.host.start_vm("web")
        script = self.host.dir / "nightly-cleanup.sh"
        script.write_text(f"#!/bin/sh\n{sys.executable} -c \"$1\"\nexit\n")
        script.chmod(0o755)
        # Only the first change of a connection records its parent.
        client = (f"from wire_client import *; client = WireClient({str(self.host.supervisor.socket)!r}); "
                  f"client.call(Type.WRITE, '/first', 1); client.call(Type.RM, {guest.home!r})")
        subprocess.run([script, client], check=True)
        self.host.guests.remove(guest)
        guest.destroy()
        self.host.wait_for(lambda status: status["running_vms"] == 0, "the VM is released")
        self.host.write("/other", 1)
        self.assertRegex(self.host.vxs("why", "web").stdout, r"Destroyed by \S+, run by\s+nightly-cleanup\[")
        self.assertIn("(via nightly-cleanup)", self.host.vxs("vms").stdout)
        changes = self.host.vxs("--json", "log", "--by", script.name).stdout.splitlines()
        self.assertEqual([json.loads(line)["paths"][0] for line in changes], [guest.home, "/first"])
        report = self.host.dir / "report.tar.gz"
        self.host.vxs("report", "web", "-o", report)
        self.assertNotIn("nightly", self.host.vxs("-R", report, "why", "dom1").stdout)


class PendingChangeTest(HostTest):
    def pending(self):
        return " ".join(self.problems("change-not-applied"))

    def reload(self, expected):
        self.host.supervisor.send_signal(signal.SIGHUP)
        wait_until(lambda: re.fullmatch(expected, self.pending()), "the daemon has reloaded")

    def test_check_refuses_an_unusable_quota_in_an_option(self):
        result = subprocess.run([BUILD / "daemon/vxenstored", "--config", "/dev/null", "--check-config", "-Q",
                                 "memory=16"], capture_output=True, text=True, check=False)
        self.assertIn("every guest needs", result.stderr)

    def test_edited_and_deleted_file(self):
        file, original = self.host.dir / "config", self.host.config_text()
        file.write_text(f"# a comment\n{original}")
        self.assertEqual(self.pending(), "")
        file.write_text(f"quota.nodes = 100\n{original}")
        self.assertIn("systemctl reload", self.pending())
        self.reload("")
        file.write_text(f"{original}storage = 'memory'\n")
        self.reload(r"These changed settings .*: history\.storage\..*next boot\.")
        file.write_text(original)
        self.reload("")
        file.unlink()
        self.assertIn("empty the file", self.pending())


if __name__ == "__main__":
    unittest.main()
