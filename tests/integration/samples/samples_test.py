"""This build opens what each release has stored. The expected results come from the workload that
wrote the samples, from its client's view of the store, and from stock Git."""

import json
import os
import re
import shutil
import signal
import tempfile
import unittest
from pathlib import Path

from host_sample import EARLY_SETTINGS, EPOCHS, HOTPLUG_ERROR, LATE_PATH, SECRET_PATH, fail_transaction, list_nodes, \
    save_host, unpack
from pool_sample import COPIED_PATH, COPIED_VALUE
from programs import BUILD, SOURCE, Daemon, json_lines, run, run_vxs, wait_until
from simulated_host import DAY, MIB, SimulatedHost
from wire_client import WireClient

HERE = Path(__file__).resolve().parent
FAILED_PATHS = [f"/tool/{name}" for name in (*EPOCHS, "last")]


def vxs(repository, *arguments, **keywords):
    return run_vxs("--config", "/dev/null", "-R", repository, *arguments, **keywords)


def query(repository, kind, *arguments):
    """Returns the JSON objects of one kind, oldest first."""
    return [row for row in json_lines(vxs(repository, *arguments, "--json"))[::-1] if row["schema"].startswith(kind)]


def log(repository, *arguments):
    return query(repository, "commit/", "log", *arguments)


def list_writes(repository, path):
    return [entry for entry in log(repository, path) if path in entry["paths"] and entry["op"] in ("create", "write")]


def list_vms(repository):
    return query(repository, "vm/", "vms")


def git(repository, *arguments):
    return run("git", "-c", "safe.directory=*", "--git-dir", repository, *arguments).stdout


def read_files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


class Sample:
    """The checks for every release. Each test has its own copy of the sample."""

    version = None

    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.dir.chmod(0o755)
        unpack(HERE / f"{self.version}.tar.xz", self.dir)
        self.history = self.dir / "state/history.git"
        self.facts = json.loads((self.dir / "facts.json").read_text())

    def clone(self, source, option):
        run("git", "clone", "--no-local", option, source, self.dir / "clone.git")
        return self.dir / "clone.git"

    def expect_changes(self, repository):
        changes = list_writes(repository, "/tool/epoch")
        self.assertEqual([vxs(repository, "read", "/tool/epoch", "--at", change["seq"]).stdout.strip()
                          for change in changes], list(EPOCHS))
        if self.facts["count"]:
            self.assertEqual(len(list_writes(repository, "/count")), self.facts["count"])
        for event in "introduced", "released":
            domids = [entry["domid"] for entry in log(repository, "--op", event) if entry["domid"] > 1]
            self.assertEqual(domids[:len(EPOCHS)], [2, 3, 4])
        names = [vm["vm"] for vm in list_vms(repository)]
        self.assertEqual(names, ["old1", *(f"{epoch}-vm" for epoch in EPOCHS), "web2"])
        self.assertIn(HOTPLUG_ERROR, vxs(repository, "why", "web2", check=False).stdout)
        vxs(repository, "fsck")

    def expect_every_epoch(self, repository):
        """An epoch's summary would show each node only with its last value."""
        for epoch in EPOCHS:
            first = log(repository, f"/tool/{epoch}")[0]
            self.assertEqual(vxs(repository, "read", f"/tool/{epoch}", "--at", first["seq"]).stdout, "unowned\n")

    def expect_failures(self, repository, paths):
        failures = log(repository, "--failed")
        self.assertEqual([failure["conflicts_with"]["path"] for failure in failures], paths)
        for failure in failures:
            self.assertIn("loser", vxs(repository, "show", failure["seq"]).stdout)

    def expect_whole_history(self, repository, failed_paths=FAILED_PATHS):
        self.expect_changes(repository)
        self.expect_every_epoch(repository)
        self.expect_failures(repository, failed_paths)
        self.assertIn(f" {len(failed_paths)} failed transactions", vxs(repository, "fsck").stdout)
        self.assertEqual(vxs(repository, "read", "/tool/epoch", "--at", "kept").stdout, "first\n")
        secret = log(repository, "/local/domain/5/data/licence")[0]
        self.assertRegex(secret["description"], "licence <redacted>$")

    def boot_with_state(self, **settings):
        host = self.enterContext(SimulatedHost(**settings))
        shutil.copytree(self.dir / "state", host.state)
        return host

    def test_history_is_read_whole(self):
        self.expect_whole_history(self.history)

    def test_mirror_is_read_whole(self):
        self.expect_whole_history(self.clone(self.history, "--mirror"))

    def test_archive_is_read_beyond_its_first_branch(self):
        archive = self.dir / "archive.git"
        self.assertRegex(git(archive, "branch"), r"main-\d")
        self.expect_changes(archive)
        self.expect_every_epoch(archive)
        self.assertEqual(log(archive, "/local/domain/1/name")[0]["op"], "transaction")

    def test_export_is_imported(self):
        options = ["--config", "/dev/null", "--state-dir", self.dir / "new", "--journal-dir", self.dir / "new-journal"]
        run_vxs(*options[:4], "import", *options[4:], self.dir / "export")
        with Daemon(self.dir, *options) as daemon, WireClient(daemon.socket) as client:
            self.assertEqual(list_nodes(client), self.facts["nodes"])

    def expect_daemon_continues_history(self):
        host = self.boot_with_state()
        commits = git(self.history, "rev-list", "--all").split()
        last_seq = max(map(int, re.findall(r"(?m)^Seq: (\d+)", git(self.history, "log", "--all", "--format=%B"))))
        host.boot()
        new_paths = ["/tool/new", "/tool/newer"]
        for path in new_paths:  # The second round ends the release's epoch.
            host.write(SECRET_PATH, "rotated")
            fail_transaction(host, path)
            host.sync()
            host.advance(8 * DAY)
        self.assertEqual(host.vxs("log", "--failed").stdout.count("loser"), len(FAILED_PATHS) + 2)
        self.assertNotIn("rotated", host.vxs("log").stdout)
        self.assertEqual(host.vxs("status", "--history", check=False).stdout.count("damage"), 0)
        host.vxs("fsck")
        host.shut_down()
        self.assertLessEqual(set(commits), set(git(host.history, "rev-list", "--all").split()))
        first_new = git(host.history, "log", "--reverse", "--format=%B", "main", "--not", *commits[:50])
        self.assertGreater(int(re.search(r"(?m)^Seq: (\d+)", first_new)[1]), last_seq)
        self.expect_whole_history(host.history, FAILED_PATHS + new_paths)


class EarlySample(Sample):
    def test_over_quota_value_is_missing(self):
        late = log(self.history, LATE_PATH)[0]
        self.assertIn("<omitted>", late["description"])
        self.assertIsNotNone(late["aggregated"])
        seq = log(self.history, f"{LATE_PATH}/child")[0]["seq"]
        self.assertEqual(vxs(self.history, "read", LATE_PATH, "--at", seq).stdout, "<omitted>\n")

    def test_clone_without_epochs_is_read_from_summaries(self):
        self.expect_changes(self.clone(self.history, "--bare"))

    def test_journal_is_refused_and_kept(self):
        journal = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm")))
        run("cp", "--sparse=always", *(self.dir / "journal").iterdir(), journal)
        before = read_files(journal)
        result = run(BUILD / "daemon/vxenstored", "--config", "/dev/null", "--no-fork", "--xen", "off",
                     "--state-dir", self.dir / "new", "--journal-dir", journal, statuses=(1,),
                     env=os.environ | {"XENSTORED_RUNDIR": str(self.dir)})
        self.assertIn("version 3", result.stderr)
        self.assertEqual(read_files(journal), before)

    def expect_daemon_leaves_history(self, host, cause):
        before = read_files(host.history)
        host.boot()
        host.write("/tool/new", "served")
        wait_until(lambda: cause in host.log(), "the daemon refuses the history")
        self.assertRegex(host.log(), f"{cause}.*move it aside")
        self.assertRegex(host.vxs("status", check=False).stdout, r"cannot\s+be\s+written")
        self.assertEqual(host.vxs("log", "--failed").stdout.count("loser"), len(FAILED_PATHS))
        self.assertEqual(read_files(host.history), before)

        previous = host.history.rename(host.state / "history.previous.git")
        host.supervisor.send_signal(signal.SIGHUP)
        host.write("/tool/new", "recorded")
        host.sync()
        self.assertEqual(host.vxs("read", "/tool/new").stdout, "recorded\n")
        self.expect_failures(previous, FAILED_PATHS)


class Release010(EarlySample, unittest.TestCase):
    version = "0.1.0"

    def test_daemon_leaves_the_history_unchanged(self):
        self.expect_daemon_leaves_history(self.boot_with_state(), "it is from version 0.1.0")


class Release020(EarlySample, unittest.TestCase):
    version = "0.2.0"

    def test_daemon_continues_the_history(self):
        self.expect_daemon_continues_history()

    def test_daemon_leaves_a_history_that_would_expire_as_a_whole(self):
        host = self.boot_with_state(max_size="64MiB")
        os.truncate(next(host.history.glob("objects/pack/*.keep")), 40 * MIB)
        self.expect_daemon_leaves_history(host, "would expire as a whole")


class LaterSample(Sample):
    def test_daemon_continues_the_history(self):
        self.expect_daemon_continues_history()

    def test_archive_has_the_failed_transactions(self):
        self.expect_failures(self.dir / "archive.git", FAILED_PATHS[:-1])

    def test_report_is_read(self):
        report = self.dir / "report.tar.gz"
        self.assertEqual([vm["domid"] for vm in list_vms(report)], [1, 2, 3, 4, 5])
        self.assertEqual(len(log(report, "--failed")), len(FAILED_PATHS))
        self.assertEqual(list_vms(report)[-1]["verdict"], "failed")

    def test_every_setting_of_the_example_is_accepted(self):
        example = (self.dir / "vxenstored.toml.example").read_text()
        text, count = re.subn(r"(?m)^#(?=[\w-]+ = |\[)", "", example)
        self.assertGreater(count, 50)
        # The files of the certificates must exist.
        text = re.sub(r"/etc/vxenstored/[a-z-]+\.(pem|key)", str(self.dir / "config"), text)
        (self.dir / "config").write_text(text)
        run(BUILD / "daemon/vxenstored", "--config", self.dir / "config", "--check-config")

    def test_pool_copy_is_read(self):
        self.assertEqual(vxs(self.dir / "copy.git", "read", COPIED_PATH).stdout, f"{COPIED_VALUE}\n")
        vxs(self.dir / "copy.git", "fsck")


class ThisBuild(unittest.TestCase):
    def test_sample_of_the_next_release_can_be_saved(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        save_host(BUILD, SOURCE, "next", directory)
        self.assertEqual(len(log(directory / "state/history.git", "--failed")), len(FAILED_PATHS))


for archive in HERE.glob("*.tar.xz"):
    if (version := archive.name.removesuffix(".tar.xz")) not in EARLY_SETTINGS:
        name = "Release" + version.replace(".", "")
        globals()[name] = type(name, (LaterSample, unittest.TestCase), {"version": version})

if __name__ == "__main__":
    unittest.main()
