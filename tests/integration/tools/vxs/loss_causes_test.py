#!/usr/bin/python3
"""Tests how the daemon and vxs report each way in which a period can be missing from the history."""

import json
import os
import shutil
import unittest

from programs import run, run_vxs
from simulated_host import DAY, DISK_SIZE, HOUR, MINUTE, SECOND, SimulatedHost
from wire_client import Type


class HostTest(unittest.TestCase):
    on_reboot = "reset"

    def setUp(self):
        self.host = SimulatedHost()
        self.addCleanup(self.host.__exit__)
        self.boot()
        self.host.start_vm("web")
        self.host.write("/a", 1)
        self.host.sync()

    def boot(self):
        self.host.boot("--on-reboot", self.on_reboot)

    def reboot(self):
        self.host.shut_down()
        self.boot()

    def pause(self):
        self.host.set_free_space(0)
        self.host.write("/lost", 1)
        self.host.wait_for(lambda status: status["history_state"] == "suspended", "the history is paused")

    def resume(self):
        self.host.set_free_space(DISK_SIZE)
        self.host.sync()

    def text(self, *arguments):
        result = self.host.vxs(*arguments, check=False)
        return " ".join((result.stdout + result.stderr).split())

    def objects(self, *arguments):
        return list(map(json.loads, self.host.vxs("--json", *arguments, check=False).stdout.splitlines()))

    def expect(self, *causes, alert):
        self.host.sync()
        periods = self.objects("status", "--history")[0]["missing"]
        self.assertEqual([period["cause"] for period in periods], list(causes), self.host.log())
        for period in periods:
            self.assertIn(period["reason"], self.text("status", "--history"))
        self.assertIn(f'{{problem="history-gap"}} {alert:d}', self.text("metrics"))

    def answers(self):
        queries = ("log", "log /a", "log /lost", "log --vm web", "log --vm db", "log --failed", "why", "why web",
                   "why db", "vms", "vms db")
        return [f"{query}: {self.text(*query.split())}" for query in queries]


class Reset(HostTest):
    def test_clean_reboot_loses_nothing(self):
        self.reboot()
        self.host.write("/early", 1)
        self.expect(alert=False)
        self.assertIn("create /early", self.host.git("log", "--format=%s"))
        for answer in self.answers():
            self.assertNotRegex(answer, "missing|gap")

    def exceed_history_quota(self, guest):
        self.host.configure(guest_burst="1M")
        for number in range(1500):
            guest.call(Type.WRITE, f"data/{number % 500}", os.urandom(950).hex())
        self.host.sync()
        self.assertIn('{problem="history-quota-exceeded"} 1', self.text("metrics"))

    def is_recorded_after(self, duration, guest):
        self.host.advance(duration)
        value = os.urandom(8).hex()
        guest.call(Type.WRITE, "data/probe", value)
        self.host.sync()
        return value in self.text("read", f"{guest.home}/data/probe")

    def test_reboot_ends_the_quota_problem(self):
        self.exceed_history_quota(self.host.guests[0])
        self.reboot()
        self.host.sync()
        self.assertIn('{problem="history-quota-exceeded"} 0', self.text("metrics"))

    def test_quota_refills_in_an_hour_only_in_memory(self):
        self.exceed_history_quota(self.host.guests[0])
        self.assertFalse(self.is_recorded_after(HOUR, self.host.guests[0]))

        self.host.shut_down()
        self.host.configure(storage="memory")
        self.boot()
        guest = self.host.start_vm("web")
        self.assertTrue(self.is_recorded_after(SECOND, guest), "a new history has new quotas")
        self.exceed_history_quota(guest)
        self.assertIn("then 1 MiB per hour", self.host.log())

        # The next history process reads the saved state. The guest recovers at a quarter of its quota.
        self.host.configure(max_age="30d")
        self.assertFalse(self.is_recorded_after(SECOND, guest))
        self.assertFalse(self.is_recorded_after(10 * MINUTE, guest))
        self.assertTrue(self.is_recorded_after(10 * MINUTE, guest))

    def test_power_cut(self):
        self.host.cut_power()
        self.boot()
        self.expect("unclean_shutdown", alert=True)
        for answer in self.answers():
            self.assertIn("may be missing", answer)
        self.assertIn("may be missing", self.text("show", "1000"))
        run("git", "clone", "--mirror", f"file://{self.host.history}", self.host.dir / "clone")
        self.assertIn("no clean shutdown", self.text("-R", self.host.dir / "clone", "status", "--history"))
        self.assertNotIn("Missing-Changes", self.host.git("log"))
        self.host.advance(HOUR)
        self.expect("unclean_shutdown", alert=False)

    def test_reboots_during_a_pause(self):
        self.pause()
        self.host.advance(HOUR)
        inside = self.host.now() // SECOND
        self.host.advance(HOUR)
        for _ in range(2):
            self.reboot()
            self.pause()
            self.assertLess(self.host.status()["history_lag_records"], 20)
        self.host.advance(2 * HOUR)
        self.resume()
        self.expect("low_disk_space", alert=True)
        self.assertIn("may be missing", self.text("log", "--since", f"@{inside}", "--until", f"@{inside + 9}"))
        self.assertIn("may be missing", self.text("read", "--at", f"@{inside}", "/a"))

    def test_disabled_until_the_next_boot(self):
        self.host.configure(enabled=False)
        self.host.shut_down()
        self.host.configure(enabled=True)
        self.boot()
        self.expect("disabled", alert=False)


class Restore(Reset):
    on_reboot = "restore"


class Causes(HostTest):
    def disable_for_a_while(self):
        self.host.configure(enabled=False)
        self.host.discard_journal()
        self.host.configure(enabled=True)

    def test_deliberate_gap_neither_raises_nor_masks_the_alert(self):
        self.disable_for_a_while()
        self.expect("disabled", alert=False)
        self.host.cut_power()
        self.boot()
        self.host.sync()
        self.disable_for_a_while()
        self.expect("disabled", "unclean_shutdown", "disabled", alert=True)

    def test_gap_across_a_reboot_separates_vms_with_one_domid(self):
        self.host.configure(enabled=False)
        self.reboot()
        self.host.last_domid = 0
        self.host.start_vm("db")
        self.host.configure(enabled=True)
        self.expect("disabled", alert=False)
        self.assertEqual([(vm["vm"], vm["domid"]) for vm in self.objects("vms")[:-1]], [("db", 1), ("web", 1)])
        self.host.write("/local/domain/1/data/later", 1)
        self.assertNotIn("data/later", self.text("log", "--vm", "web"))
        for name in ("web", "db"):
            self.assertEqual(self.objects("why", name)[0]["vm"], name)

    def test_repository_removed_while_the_host_is_off(self):
        self.host.shut_down()
        shutil.rmtree(self.host.history)
        self.boot()
        self.expect("replaced", alert=True)

    def test_repository_moved_aside(self):
        self.reboot()
        self.host.sync()
        self.host.history.rename(self.host.state / "aside")
        self.host.wait_for(lambda _: (self.host.history / "refs/heads/main").exists(), "a new history starts")
        self.expect("replaced", alert=True)

    def test_repository_replaced_with_an_older_copy(self):
        self.host.shut_down()
        shutil.copytree(self.host.history, self.host.state / "copy")
        self.boot()
        self.host.sync()
        self.host.shut_down()
        shutil.rmtree(self.host.history)
        (self.host.state / "copy").rename(self.host.history)
        self.boot()
        self.expect("replaced", alert=True)

    def test_change_of_storage_raises_no_alert(self):
        for storage in ("memory", "memory", "disk"):
            self.host.shut_down()
            self.host.configure(storage=storage)
            self.boot()
            self.expect(alert=False)

    def test_power_cut_with_a_wrong_clock_at_boot(self):
        causes = []
        for error in (-3000 * DAY, -40 * DAY, 400 * DAY):
            self.host.cut_power()
            self.host.advance(2 * HOUR)
            self.host.step_clock(error)
            self.boot()
            self.host.sync()
            self.host.step_clock(-error)
            self.host.write("/a", 2)
            causes.append("unclean_shutdown")
            self.expect(*causes, alert=True)
            queries = [("log", "/a", "--since", "1h"), ("why", "--since", "1h")]
            for query in queries:
                self.assertIn("may be missing after", self.text(*query), (error, query))
            self.host.advance(2 * HOUR)
            self.host.write("/a", 3)
            self.expect(*causes, alert=False)
            for query in queries:
                self.assertNotIn("missing", self.text(*query), (error, query))
        self.assertNotRegex(self.text("vms"), r" -\d")

    def test_start_times_out_although_the_clock_was_ahead(self):
        self.host.step_clock(400 * DAY)
        self.host.start_vm("stuck", connects=False)
        self.host.sync()
        self.host.step_clock(-400 * DAY)
        self.host.write("/a", 2)
        self.host.sync()
        self.host.advance(HOUR)
        self.assertIn("failed to start", self.text("why", "stuck"))

    def test_expiry(self):
        self.host.configure(max_age="1d")
        self.host.sync()

        def has_expired(_):
            self.host.advance(DAY + MINUTE)
            return (self.host.history / "shallow").exists() and "deleted an epoch" in self.host.log()
        self.host.wait_for(has_expired, "the history expires")
        self.host.vxs("pin", "rm", "none", check=False)  # Waits for the writer to finish.
        self.expect("max_age", alert=False)
        self.assertRegex(self.host.log(), r"#1\.\.#\d+, from .* to .*max-age")
        self.assertIn("has expired", self.text("log"))

    def test_a_removal_is_named_although_the_clock_was_behind_at_its_end(self):
        self.host.step_clock(-45 * DAY)
        self.host.write("/b", 1)
        self.host.vxs("redact", "--yes", "/a")
        self.host.step_clock(45 * DAY)
        self.host.write("/b", 2)
        self.host.sync()
        for query in ("read", "/b", "--at", "1d"), ("log", "--since", "1d"):
            self.assertIn("is missing", self.text(*query))

    def test_a_hole_is_named_although_the_clock_was_ahead_at_its_start(self):
        self.host.step_clock(45 * DAY)
        self.host.write("/b", 1)
        self.host.vxs("redact", "--yes", "/none")  # Ends the epoch.
        self.host.step_clock(-45 * DAY)
        self.host.write("/c", 1)
        self.host.sync()
        self.host.advance(50 * DAY)
        self.host.write("/c", 2)
        self.host.vxs("redact", "--yes", "/c")
        self.assertIn("is missing", self.text("read", "/c", "--at", "20d"))
        self.assertIn("ambiguous", self.text("log", "--until", "20d"))

    def test_an_idle_week_between_two_holes_is_no_clock_error(self):
        self.host.vxs("redact", "--yes", "/none")  # Ends the epoch.
        self.host.write("/b", 1)
        self.host.vxs("redact", "--yes", "/b")
        self.host.advance(8 * DAY)
        self.host.vxs("redact", "--yes", "/none")
        self.host.write("/c", 1)
        self.host.sync()
        self.host.advance(2 * DAY)
        self.host.vxs("redact", "--yes", "/c")
        self.expect("redaction", "redaction", alert=False)
        self.assertEqual(self.host.vxs("read", "/a", "--at", "5d", check=False).stdout, "1\n")
        self.assertNotIn("ambiguous", self.text("log", "--until", "5d"))
        self.host.vxs("pin", "add", "idle", "5d")

    def test_times_are_right_although_the_history_starts_with_a_clock_that_was_ahead(self):
        self.host.step_clock(3 * DAY)
        self.host.write("/b", "misdated")
        self.host.vxs("redact", "--yes", "/a")
        self.host.step_clock(-3 * DAY)
        for value, idle in ("first", 2 * DAY), ("second", 20 * DAY), ("third", 0):
            self.host.write("/b", value)
            self.host.sync()
            self.host.advance(idle)
        self.assertEqual(self.text("read", "/b", "--at", "1d"), "second")

    def test_redaction_has_an_unknown_cause_in_a_clone(self):
        self.host.vxs("redact", "--yes", "/a")
        self.expect("redaction", alert=False)
        run("git", "clone", "--mirror", f"file://{self.host.history}", self.host.dir / "clone")
        log = run_vxs("-R", self.host.dir / "clone", "log", check=False)
        self.assertRegex(log.stderr, "is missing.*unknown reason")

    def test_damage_is_not_called_expiry(self):
        self.host.shut_down()
        for pack in self.host.history.glob("objects/pack/*.pack"):
            pack.chmod(0o600)
            pack.write_bytes(bytes(pack.stat().st_size))
        self.boot()
        self.expect("damage", alert=False)
        self.assertIn('{problem="history-damaged"} 1', self.text("metrics"))
        self.assertIn("set aside an epoch", self.host.log())
        self.assertIn("damaged", self.text("log"))
        for answer in (*self.answers(), self.text("blame", "/"), self.text("show", "2"), self.text("--json", "log")):
            self.assertNotIn("expire", answer)


if __name__ == "__main__":
    unittest.main()
