"""Tests what the host tells its operator: failed VMs, who ended a VM, waits, and pending changes."""

import json
import os
import pwd
import re
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path

from programs import BUILD, SOURCE, json_lines, run, wait_until
from simulated_host import MINUTE, STORE_GFN, Guest, SimulatedHost
from wire_client import Type


class HostTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.host.sync()

    def problems(self, kind):
        status = json.loads(self.host.vxs("--json", "status", check=False).stdout)
        return [f"{each['message']} {each['advice']}" for each in status["problems"] if each["problem"] == kind]

    def run_script(self, name, requests):
        """Runs a script whose child makes `requests` on one connection. Returns the script's path."""
        script = self.host.dir / name
        script.write_text(f"#!/bin/sh\n{sys.executable} -c \"$1\"\nexit\n")
        script.chmod(0o755)
        client = (f"from wire_client import *; client = WireClient({str(self.host.supervisor.socket)!r}); "
                  f"client.call(Type.WRITE, '/first', 1); {requests}")
        subprocess.run([script, client], check=True)
        return script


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

    def test_unfinished_start_is_announced_only_if_its_own_process_undoes_it(self):
        self.host.destroy_vm(self.host.start_vm("aborted", connects=False))
        guest = self.host.start_vm("destroyed", connects=False)
        paths = [f"/local/domain/0/backend/vif/{guest.domid}", guest.home]
        self.run_script("xl-destroy", f"[client.call(Type.RM, path) for path in {paths!r}]")
        self.host.guests.remove(guest)
        guest.destroy()
        self.host.wait_for(lambda status: status["running_vms"] == 0, "the VM is released")
        self.assertEqual(self.announced(), [("aborted", "toolstack_aborted")])

    def test_failed_start_lasts_until_a_good_one(self):
        for name in "mail", "mail", "web":
            self.host.fail_start(name)
        self.host.sync()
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

    def test_crash_during_a_requested_shutdown_is_announced(self):
        guest = self.host.start_vm("web")
        for command in "", "poweroff":
            self.host.write(f"{guest.home}/control/shutdown", command)
        self.crash(guest)
        self.assertEqual([name for name, _ in self.announced()], ["web"])

    def test_crash_is_announced_although_another_vm_had_a_deliberate_end_with_its_domid(self):
        guest = self.host.start_vm("web")
        self.crash(guest)
        self.host.destroy_vm(self.host.start_vm("mail", domid=guest.domid))
        self.assertEqual([name for name, _ in self.announced()], ["web"])

    def test_readme_shows_the_real_alert(self):
        [shown] = re.findall(r"(?m)^# vxs status \| head -n 1\n(.*)\n```", (SOURCE / "README.md").read_text("utf-8"))
        self.host.fail_start("vm02")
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
        self.host.fail_start("quiet")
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

    def test_start_that_stops_after_the_build_has_failed(self):
        console, dom0less = {"console/ring-ref": 1}, {"control/feature-poweroff": 1}
        for domid, (name, nodes) in enumerate((("abandoned", {}), ("bare", console), ("dom0less", dom0less)), 1):
            guest = Guest(self.host.run_dir / "machine", domid)
            self.host.guests.append(guest)
            self.host.create((guest.home, 0, domid, {"name": name}), (f"/libxl/{domid}", 0, 0, {"type": "pvh"}))
            self.host.create((guest.home, 0, domid, {"domid": domid, "store/port": guest.port} | nodes))
            self.host.client.call(Type.INTRODUCE, domid, STORE_GFN, guest.port)
        self.host.sync()
        self.host.advance(MINUTE)
        self.assertEqual(self.announced(), [("abandoned", "toolstack_exited")])
        self.assertRegex(self.host.vxs("why", "abandoned", check=False).stdout, r"stopped\s+after\s+the\s+build")
        for name in "bare", "dom0less":
            self.assertIn("is running", self.host.vxs("why", name).stdout)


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

    def test_histogram_counts_a_withheld_reply_once(self):
        guest = self.host.start_vm("busy")
        path, client = f"{guest.home}/data", self.host.client

        def count_after_a_conflict():
            """After three conflicts, the guest's write waits for the first 50 ms of the transaction."""
            transaction = int(client.call(Type.TRANSACTION_START))
            client.call(Type.READ, path, transaction=transaction)
            client.call(Type.WRITE, "/copy", 1, transaction=transaction)
            guest.call(Type.WRITE, path, transaction)
            self.assertEqual(client.call(Type.TRANSACTION_END, "T", transaction=transaction, check=False), "EAGAIN")
            return count()

        def count():
            """A sampled request that is answered at once adds 61."""
            return sum(self.host.status()["reply_wait_counts"]) % 61

        before = count()
        self.assertEqual([count_after_a_conflict() for _ in range(3)], [before] * 3)
        wait_until(lambda: count_after_a_conflict() != before, "a write has been delayed")
        self.assertEqual(count(), (before + 1) % 61)


class OriginatorTest(HostTest):
    def paths(self, *arguments):
        """Returns the first path of each change, and whether the answer admits to missing launchers."""
        self.host.sync()
        result = self.host.vxs("--json", *arguments, check=False)
        return ([each["paths"][0] for each in json_lines(result) if "paths" in each],
                "first change is no longer" in result.stdout + result.stderr)

    def copy_history(self, edit):
        """Returns a copy of the history in which edit() has changed the commit messages."""
        self.host.sync()
        copy = self.host.dir / "copy.git"
        stream = run("git", "-c", "safe.directory=*", "--git-dir", self.host.history, "fast-export", "main",
                     encoding="latin-1").stdout
        pieces, position = [], 0
        while header := re.compile(r"^committer .*\n(data (\d+)\n)", re.MULTILINE).search(stream, position):
            end = header.end() + int(header[2])
            message = edit(stream[header.end():end])
            pieces.append(f"{stream[position:header.start(1)]}data {len(message)}\n{message}")
            position = end
        run("git", "init", "--bare", "--initial-branch=main", copy)
        run("git", "--git-dir", copy, "fast-import", input="".join(pieces) + stream[position:], encoding="latin-1")
        return copy

    def test_by_selects_a_path_user_or_unit_and_admits_that_a_first_change_has_expired(self):
        script = self.run_script("nightly", "[client.call(Type.WRITE, path, 1) for path in ('/second', '/third')]")
        self.host.write("/other", 1)
        # The test has no login session or unit of its own to rely on.
        copy = self.copy_history(lambda message: re.sub(
            r"(?m)^Started-By: .*(pid=\d+ command=(.*))$",
            lambda match: f"Started-By: {'login=0 unit=cron.service ' if match[2] == 'nightly' else ''}{match[1]}",
            message))
        names = script, script.name, "cron.service", "login=0", pwd.getpwuid(0).pw_name
        for name in names:
            self.assertEqual(self.paths("-R", copy, "log", "--by", name),
                             (["/third", "/second", "/first"], False), name)
        (copy / "shallow").write_text(run("git", "--git-dir", copy, "rev-parse", "main~2").stdout)
        for name in names:
            self.assertEqual(self.paths("-R", copy, "log", "--by", name), ([], True), name)
        self.assertEqual(self.paths("-R", copy, "log", "--by", f"[{os.getpid()}]"), (["/other"], False))

    def test_names_the_requester_of_a_shutdown_and_the_cleanup(self):
        guest = self.host.start_vm("web")
        self.run_script("patch-night", f"client.call(Type.WRITE, '{guest.home}/control/shutdown', 'poweroff')")
        run(BUILD / "tests/bin/guest-relay", self.host.run_dir / "machine", guest.domid, "poweroff")
        self.host.wait_for(lambda status: status["running_vms"] == 0, "the shutdown is noticed")
        self.run_script("reaper", f"client.call(Type.RM, {guest.home!r})")
        self.host.guests.remove(guest)
        guest.destroy()
        wait_until(lambda: self.host.client.call(Type.IS_DOMAIN_INTRODUCED, guest.domid) == "F", "the VM is released")
        self.host.sync()
        text = " ".join(self.host.vxs("why", "web", check=False).stdout.split())
        self.assertRegex(text, r"Shutdown requested by \S+, run by patch-night\[")
        self.assertRegex(text, r"Cleaned up by \S+, run by reaper\[")
        self.assertNotIn("Destroyed by", text)

    def test_names_the_script_that_ran_the_client(self):
        guest = self.host.start_vm("web")
        # Only the first change of a connection records its parent.
        script = self.run_script("nightly-cleanup.sh", f"client.call(Type.RM, {guest.home!r})")
        self.host.guests.remove(guest)
        guest.destroy()
        self.host.wait_for(lambda status: status["running_vms"] == 0, "the VM is released")
        self.host.write("/other", 1)
        self.host.sync()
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

    def check_config(self, *options):
        return run(BUILD / "daemon/vxenstored", *self.host.options, "--check-config", *options, check=False)

    def test_unusable_quota_is_refused_but_prevents_neither_a_live_update_nor_a_boot(self):
        def expect_default(warnings):
            self.host.sync()
            self.assertRegex(self.host.client.call(Type.CONTROL, "quota"), r"(?m)^watches *: *512 ")
            self.assertEqual(self.host.log().count("config:1: invalid quota 'watches = 1'"), warnings)
            self.assertIn("ignores a setting", self.pending())

        self.assertIn("invalid quota 'memory = 16'", self.check_config("-Q", "memory=16").stderr)
        (self.host.dir / "config").write_text(f"quota.watches = 1\n{self.host.config_text()}")
        self.assertIn("config:1: invalid quota", self.check_config().stderr)
        self.host.client.call(Type.CONTROL, "quota", "set", "watches", 100)
        self.host.supervisor.send_signal(signal.SIGHUP)
        wait_until(lambda: "reload failed" in self.host.log(), "the reload is refused")
        self.assertRegex(self.host.client.call(Type.CONTROL, "quota"), r"(?m)^watches *: *100 ")
        self.host.shut_down()
        self.host.boot()
        expect_default(2)
        for request in ("-f", BUILD / "daemon/vxenstored"), ("-s",):
            self.assertEqual(self.host.client.call(Type.CONTROL, "live-update", *request), "OK")
        expect_default(3)

    def test_overridden_key_and_misnamed_drop_in_are_named(self):
        file, drop_ins = self.host.dir / "config", self.host.dir / "config.d"
        drop_ins.mkdir()
        file.write_text(f"quota.nodes = 100\n{self.host.config_text()}")
        for name in "site.toml", "site.conf":
            (drop_ins / name).write_text("quota.nodes = 200\n")
        override = f"{drop_ins}/site.toml:1 overrides 'quota.nodes' in {file}:1"
        notes = self.check_config().stdout
        self.assertIn(override, notes)
        self.assertIn(f"{drop_ins}/site.conf is ignored", notes)
        self.host.supervisor.send_signal(signal.SIGHUP)
        wait_until(lambda: override in self.host.log(), "the daemon has logged the override")

    def test_replaced_programs(self):
        self.host.shut_down()
        self.host.build = self.host.dir / "installed"
        programs = self.host.build / "daemon"
        programs.mkdir(parents=True)
        (self.host.build / "tools").symlink_to(BUILD / "tools")
        for name in "vxenstored", "vxenstored-history":
            shutil.copy(BUILD / "daemon" / name, programs)
        self.host.boot()
        self.host.sync()
        self.assertEqual(self.pending(), "")
        for name in "vxenstored-history", "vxenstored":
            Path(shutil.copy(programs / name, programs / "new")).replace(programs / name)
            self.assertIn(f"{programs / name} was replaced", self.pending())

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
