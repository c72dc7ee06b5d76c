"""Queries archives that vxenstored-archive has continued on further branches."""

import re
import shutil
import time
import unittest

from programs import BUILD, ENVIRONMENT, SOURCE, json_lines, run, run_vxs
from simulated_host import DAY, HOUR, SECOND, SimulatedHost
from wire_client import Type, WireClient

NODE = "/tool/primary"


class ArchivePeriods(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(SimulatedHost())
        self.host.boot()
        self.host.sync()
        self.archive = self.host.dir / "archive.git"
        run("git", "init", "--bare", "--initial-branch=main", self.archive)
        self.git("config", "receive.shallowUpdate", "true")
        run("chown", "-R", f"--reference={self.host.history}", self.archive)
        self.times = {}

    def git(self, *arguments):
        return run("git", "-c", "safe.directory=*", "--git-dir", self.archive, *arguments).stdout

    def branches(self):
        return self.git("for-each-ref", "--format=%(refname:short)").split()

    def record(self, value, conflicts=True):
        """Sets NODE, starts a VM and fails a transaction, all named after `value`. Archives the result."""
        host = self.host
        host.sync()
        host.advance(HOUR)
        host.start_vm(f"vm-{value}")
        host.write(NODE, value)
        if conflicts:
            with WireClient(host.supervisor.socket) as other:
                transaction = int(other.call(Type.TRANSACTION_START))
                other.call(Type.WRITE, f"/aborted/{value}", value, transaction=transaction)
                other.call(Type.TRANSACTION_END, "F", transaction=transaction)
        host.sync()
        self.times[value] = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(host.now() // SECOND + 1))
        host.advance(HOUR)
        host.write("/tool/end", value)
        self.push()

    def push(self):
        self.host.sync()
        run(SOURCE / "systemd/vxenstored-archive", env=ENVIRONMENT | {
            "ARCHIVE": self.archive, "HISTORY": self.host.history, "XENSTORED_RUNDIR": self.host.run_dir,
            "PATH": f"{BUILD}/tools:{ENVIRONMENT['PATH']}"})

    def redact(self):
        """Deletes the host's current epoch, with changes that the archive lacks."""
        secret = f"/tool/licence{len(self.times)}"
        self.host.write(secret, "abc")
        self.host.sync()
        self.host.vxs("redact", "--yes", secret)

    def reinstall(self):
        self.host.shut_down()
        shutil.rmtree(self.host.state)
        self.host.last_domid = 0
        self.host.boot()

    def vxs(self, *arguments, source=None, **keywords):
        return run_vxs("--config", "/dev/null", "-R", source or self.archive, *arguments, **keywords)

    def expect(self, values, *options, failed=None, source=None):
        """Checks that the queries find exactly these periods, oldest first. Returns the notes of the log."""
        def ask(*arguments, **keywords):
            return self.vxs(*options, *arguments, source=source, **keywords)

        def mentioned(text, prefix):
            return [value for value in self.times if f"{prefix}{value}" in text]

        self.assertEqual(ask("read", NODE).stdout, f"{values[-1]}\n")
        for value in values:
            self.assertEqual(ask("read", NODE, "--at", self.times[value]).stdout, f"{value}\n")
            self.assertIn(f"vm-{value}", ask("why", f"vm-{value}", statuses=(0, 5)).stdout)
        self.assertEqual(mentioned(ask("vms").stdout, "vm-"), values)
        self.assertEqual(mentioned(ask("log", "--failed", check=False).stdout, "/aborted/"),
                         values if failed is None else failed)
        seqs = [entry["seq"] for entry in json_lines(ask("log", "--json")) if entry.get("seq")]
        self.assertEqual(seqs, sorted(set(seqs), reverse=True))
        log = ask("log", NODE)
        self.assertEqual(re.findall(rf"{NODE} (?:\w+→)?(\w+)$", log.stdout, re.MULTILINE), values[::-1])
        return log.stderr

    def test_reads_every_period_in_the_archive_and_its_clones(self):
        values = [f"p{number:02}" for number in range(11)]
        for value in values:
            self.record(value)
            self.redact()
        self.assertLessEqual({"main-10", "main-11"}, set(self.branches()))
        notes = self.expect(values)
        self.assertIn("history is missing after", notes)
        self.assertNotIn("--branch", notes)
        self.vxs("fsck")
        self.assertEqual(self.vxs("--branch", "main-2", "read", NODE).stdout, "p10\n")

        run("git", "config", "--file", self.host.dir / "gitconfig", "safe.directory", "*")
        for name, options in ("mirror.git", ["--mirror"]), ("work", []):
            clone = self.host.dir / name
            run("git", "clone", *options, self.archive, clone,
                env=ENVIRONMENT | {"GIT_CONFIG_GLOBAL": self.host.dir / "gitconfig"})
            self.assertEqual(self.vxs("log", "/", source=clone).stdout, self.vxs("log", "/").stdout)

    def test_continues_across_expired_changes(self):
        self.record("old")
        self.host.configure(max_age="8d")
        for day in range(0, 24, 2):
            self.host.write("/tool/day", day)
            self.host.sync()
            self.host.advance(2 * DAY)
        self.host.wait_for(lambda _: (self.host.history / "shallow").exists(), "the start has expired")
        self.record("new")
        self.assertIn("main-2", self.branches())
        self.expect(["old", "new"])

    def test_continues_across_a_deleted_repository(self):
        self.record("old")
        self.host.discard_journal()
        self.host.sync()
        self.host.configure(enabled=False)
        shutil.rmtree(self.host.history)
        self.host.configure(enabled=True)
        self.record("new")
        self.assertIn("main-2", self.branches())
        self.assertNotIn("--branch", self.expect(["old", "new"]))

    def test_keeps_the_changes_that_a_restored_backup_lacks(self):
        host, backup = self.host, self.host.dir / "backup.git"
        self.record("one")
        run("cp", "-a", host.history, backup)
        self.record("two")
        host.cut_power()
        shutil.rmtree(host.history)
        backup.rename(host.history)
        host.boot()
        self.record("new")
        self.assertIn("main-2", self.branches())
        self.assertNotIn("--branch", self.expect(["one", "two", "new"]))

    def test_joins_a_backup_from_an_earlier_boot(self):
        host, backup = self.host, self.host.dir / "backup.git"
        self.record("one")
        run("cp", "-a", host.history, backup)
        self.record("two")
        host.shut_down()
        host.boot()
        self.record("three")
        run("mv", "-T", "--backup=numbered", backup, host.history)
        host.write("/restored", "yes")
        host.wait_for(lambda _: host.vxs("read", "/restored", check=False).stdout, "the history continues")
        self.record("new")
        self.assertIn("main-2", self.branches())
        self.assertNotIn("--branch", self.expect(["one", "two", "three", "new"]))

    def test_joins_a_backup_on_a_reinstalled_host(self):
        host, backup = self.host, self.host.dir / "backup.git"
        self.record("one")
        run("cp", "-a", host.history, backup)
        self.record("two")
        self.reinstall()
        host.shut_down()
        shutil.rmtree(host.history)
        backup.rename(host.history)
        host.boot()
        self.record("new")
        self.assertNotIn("--branch", self.expect(["one", "two", "new"]))

    def test_names_the_history_from_before_a_reinstallation(self):
        self.record("one")
        self.redact()
        self.record("two")
        self.reinstall()
        self.record("new", conflicts=False)
        self.assertIn("--branch main-2", self.expect(["new"], failed=[]))
        self.assertIn("--branch main-2", self.vxs("why", "vm-one", statuses=(5,)).stderr)
        self.assertIn("--branch main-2", self.vxs("read", NODE, "--at", self.times["two"], statuses=(5,)).stderr)
        self.expect(["one", "two"], "--branch", "main")

        # The new numbers overtake the old ones, which then lie within a gap of the new history.
        self.host.cut_power()
        self.host.boot()
        self.record("end")
        self.assertIn("--branch main-2", self.expect(["new", "end"], failed=["end"]))
        self.assertIn("main-3, main-2, main", self.vxs("--branch", "main-4", "log", statuses=(1,)).stderr)

    def test_a_renamed_branch_stays_the_head(self):
        for value in "one", "two", "new":
            self.record(value)
            self.redact()
        self.git("branch", "-M", "main-3", "main")
        self.assertEqual(self.vxs("read", NODE).stdout, "new\n")


if __name__ == "__main__":
    unittest.main()
