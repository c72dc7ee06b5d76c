"""A command that cannot keep its promise says why, fails, and changes nothing."""

import gzip
import shutil
import subprocess
import unittest

from programs import json_lines, run_vxs
from simulated_host import DAY, SimulatedHost
from wire_client import Type


class RefusalsTest(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.host.write_commits("/tool/node", 3)

    def state(self):
        rules = self.host.history / "vxenstored/redact-rules"
        return (self.host.git("for-each-ref"), self.host.client.call(Type.READ, "/tool/node"),
                rules.exists() and rules.read_text())

    def refused(self, reason, *arguments, status=1):
        before = self.state()
        result = self.host.vxs(*arguments, check=False)
        self.assertEqual(result.returncode, status, result)
        self.assertIn(reason, result.stderr)
        self.assertEqual(self.state(), before, arguments)

    def test_invalid_arguments(self):
        self.refused("not itself a revision", "pin", "add", "yesterday", status=2)
        self.refused("invalid pin name", "pin", "add", "a/../b", status=2)
        self.refused("invalid path pattern", "redact", "--yes", "tool/*", status=2)
        self.refused("special nodes have no value", "restore", "@releaseDomain", "--at", "HEAD", "--apply", status=2)
        self.refused("invalid value 'values' for --keep", "report", "--keep", "errors,values", "-o", "-", status=2)
        self.refused("as JSON", "--json", "report", "-o", "-", status=2)
        self.refused("cannot write", "report", "-o", self.host.dir / "absent/report", status=3)

    def test_commands_that_need_the_daemon_say_so(self):
        self.host.shut_down()
        for arguments in (("restore", "/tool", "--at", "HEAD~1", "--apply"), ("pin", "add", "a"),
                          ("redact", "--yes", "/a")):
            result = self.host.vxs(*arguments, check=False)
            self.assertEqual(result.returncode, 3, result)
            self.assertIn(str(self.host.run_dir / "socket"), result.stderr)

    def test_a_copy_is_not_mistaken_for_the_history_of_the_daemon(self):
        copy = self.host.dir / "copy.git"
        self.host.git("clone", "--mirror", "--no-local", self.host.history, copy)
        for arguments in ("pin", "add", "kept"), ("pin", "rm", "kept"), ("fsck", "--repair"):
            self.refused("the running daemon writes", "-R", copy, *arguments, status=3)

    def test_pins_are_listed_newest_first_and_are_limited(self):
        self.assertIn("no pins", self.host.vxs("pin").stderr)
        seq = self.host.status()["seq"]
        for name, age in ("middle", 1), ("newest", 0), ("oldest", 2):
            self.assertIn(f"Pinned #{seq - age} as {name}\n", self.host.vxs("pin", "add", name, seq - age).stdout)
        self.assertRegex(self.host.vxs("pin").stdout, rf"^newest .* #{seq} .* 1→2\nmiddle .* 0→1\noldest .*\n$")
        commit = self.host.git("rev-parse", "main").strip()
        for number in range(46):
            self.host.client.call(Type.CONTROL, "vxs-history", "pin", f"pin{number}", commit)
            self.host.wait_for(lambda _, number=number: f"pin{number}\n" in self.host.git("for-each-ref"), "it exists")
        self.refused("invalid pin name", "pin", "add", "z" * 101, status=2)
        self.host.vxs("pin", "add", "z" * 100)
        self.refused("the limit of 50 pins", "pin", "add", "surplus")

    def test_redaction_fails_if_it_cannot_check_every_file(self):
        self.host.write("/tool/leak", "swordfish")
        self.host.sync()
        stray = self.host.history / "vxenstored/index/stray"
        stray.parent.mkdir(exist_ok=True)
        stray.write_text("swordfish")
        result = self.host.vxs("redact", "--yes", "/tool/leak", check=False)
        self.assertEqual(result.returncode, 3, result)
        self.assertRegex(result.stderr, "cannot verify the redaction: .*stray belongs to no epoch")

    def test_redaction_in_memory_names_what_it_does_not_scan(self):
        self.assertNotIn("is not scanned", self.host.vxs("redact", "--dry-run", "/a").stdout)
        self.host.shut_down()
        self.host.configure(storage="memory")
        self.host.boot()
        self.host.sync()
        result = run_vxs(*self.host.options[:2], "redact", "--dry-run", "/a", env=self.host.environment)
        self.assertIn("history.git.before-* is not scanned", result.stdout)

    def test_report_goes_to_standard_output_and_warns_of_an_absent_run(self):
        self.host.destroy_vm(self.host.start_vm("web"))
        self.host.advance(DAY)
        self.host.write_commits("/tool/node", 2)
        result = run_vxs(*self.host.options, "report", "web", "--since", "HEAD~1", "-o", "-", encoding=None,
                         errors=None, env=self.host.environment, stderr=subprocess.PIPE)
        self.assertIn(b"vxs-report/history.git", gzip.decompress(result.stdout))
        self.assertIn(b"the VM was destroyed before this period", result.stderr)

    def test_fsck_never_vouches_for_what_it_has_not_checked(self):
        journal = self.host.dir / "journal"
        self.host.vxs("export", self.host.dir / "export")
        options = "--state-dir", self.host.dir / "other", "--journal-dir", journal

        def fsck(*more):
            return run_vxs("--config", "/dev/null", *options[:2], *more, "fsck", *options[2:], check=False)
        result = run_vxs("--config", "/dev/null", *options[:2], "import", *options[2:], self.host.dir / "export")
        self.assertRegex(result.stdout, rf"Imported \d+ nodes, .* into {journal} ")
        if journal.is_symlink():  # to a private directory in /dev/shm
            self.addCleanup(shutil.rmtree, journal.resolve().parent)
        result = fsck()
        self.assertRegex(result.stdout, r"^journal: \d+ nodes .*\nhistory: not checked: no repository at .*\n$")
        self.assertEqual(result.returncode, 0, result)
        self.assertEqual([row["problem_count"] for row in json_lines(fsck("--json"))], [0])

        for checkpoint in journal.glob("checkpoint-*"):
            checkpoint.write_bytes(checkpoint.read_bytes()[:-20])
        result = fsck("--json")
        self.assertEqual((result.returncode, [row.get("component") for row in json_lines(result)]),
                         (1, ["journal", None]), result)
        shutil.rmtree(journal.resolve())
        self.assertNotEqual(fsck().returncode, 0)


if __name__ == "__main__":
    unittest.main()
